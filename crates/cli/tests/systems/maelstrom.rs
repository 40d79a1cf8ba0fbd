//! Nodes that speak Maelstrom's protocol.

use super::Project;

const NODE: &str = include_str!("../../../../examples/templates/maelstrom/node.py");

fn project(workload: &str, flag: &str) -> Project {
    let run = format!("run = 'python3 -S $TRIBUNAL_PROJECT/node.py {flag}'");
    let file =
        format!("faults = 'partition'\n[maelstrom]\nnodes = 2\nworkload = '{workload}'\n{run}");
    Project::new(&file).with("node.py", NODE)
}

/// A node with one thread. `HANDLER` returns the fields of the reply, or `None` for no reply.
const SKELETON: &str = r#"
import json, sys, time
me, data, queue = None, {}, []
def send(dest, body, **fields):
    print(json.dumps({"src": me, "dest": dest, "body": body, **fields}), flush=True)
def call(dest, **body):
    send(dest, {**body, "msg_id": 1})
    while "in_reply_to" not in (message := json.loads(input()))["body"]:
        queue.append(message)
    return message["body"]
def answer(src, kind, body):
HANDLER
while True:
    message = queue.pop(0) if queue else json.loads(input())
    me, src, body = message["dest"], message["src"], message["body"]
    reply = answer(src, body["type"], body)
    if reply is not None and "msg_id" in body:
        send(src, {"type": body["type"] + "_ok", **reply, "in_reply_to": body["msg_id"]})
"#;

/// The line of a handler that answers the operator.
const SETUP: &str = "if kind in ('init', 'topology'): return {}";
const ECHO: &str = "return {'echo': body['echo']}";

/// Creates a project of small nodes, from the lines of their handler.
fn small(workload: &str, nodes: u16, handler: &[&str]) -> Project {
    let file = format!(
        "seeds = 3\nshrink = false\n[maelstrom]\nnodes = {nodes}\nworkload = '{workload}'\n\
         run = 'python3 -S $TRIBUNAL_PROJECT/node.py'\n"
    );
    let handler: String = handler.iter().map(|line| format!("    {line}\n")).collect();
    Project::new(&file).with("node.py", SKELETON.replace("HANDLER", &handler))
}

#[test]
#[ignore = "slow"]
fn each_workload_tells_a_correct_node_from_a_broken_one() {
    for (workload, failure) in [
        ("echo", "wrong reply"),
        ("unique-ids", "duplicate"),
        ("broadcast", "lost"),
        ("g-set", "lost"),
        ("g-counter", "final read"),
        ("pn-counter", "final read"),
        ("kafka", "offset"),
        ("lin-kv", "not linearizable"),
        ("txn-list-append", "not strict-serializable"),
        ("txn-rw-register", "not strict-serializable"),
    ] {
        project(workload, "").expect(
            "test --seeds 2",
            0,
            &["messages per operation", "latency p50"],
        );
        project(workload, "--broken").expect("test --no-shrink", 1, &[failure]);
    }
}

#[test]
#[ignore = "slow"]
fn operations_shrink_one_by_one() {
    project("unique-ids", "--broken").expect("test", 1, &["2 ops, 0 faults"]);
}

#[test]
#[ignore = "slow"]
fn a_restarted_node_is_initialized_again() {
    let project = project("lin-kv", "");
    project.expect("test --seeds 2 --faults none", 0, &["2.0 messages per operation"]);
    project.expect("test --seeds 2 --faults crash", 0, &["crash 2/2"]);
    project.edit("tribunal.toml", "nodes", "availability = 'total'\nnodes");
    project.expect("test --seeds 2", 0, &[]);
    project.expect("test --faults crash --no-shrink", 1, &["not totally available"]);
}

#[test]
#[ignore = "slow"]
fn a_node_that_breaks_the_protocol_is_named() {
    for (key, code, message) in [
        ("run = 'echo hello; sleep 1d'", 2, "logs go to standard error"),
        ("run = 'sleep 1d'", 2, "n0 is not ready"),
        ("bin = '/bin/false'", 2, "n0 exited"),
        ("bin = 'functions.sh'", 65, "tribunal.toml:4: this is not an executable"),
    ] {
        let project = Project::new(&format!("[maelstrom]\nnodes = 1\nworkload = 'echo'\n{key}"));
        project.expect("test", code, &[message]);
    }
    let project = project("echo", "");
    project.edit("node.py", "{\"echo\":", "{\"ohce\":");
    project.expect("test", 2, &["expected echo_ok with \"echo\""]);
}

#[test]
#[ignore = "slow"]
fn a_malformed_message_is_refused() {
    for (line, message) in [
        ("send(src, body, src='')", "\"n0\" as the message's src"),
        ("me == 'n0' and send(src, body, src='n1')", "\"n0\" as the message's src"),
        ("send(src, body, src=src)", "as the message's src"),
        ("send(src, body, src=None)", "src, dest and body"),
        ("send(src, 'ok')", "a JSON object as the message's body"),
        ("send(src, body, to=src)", "only src, dest, body"),
        ("send(src, {'in_reply_to': '1'})", "integers as a reply's"),
        ("print(json.dumps([me, src, body]))", "src, dest and body"),
        ("print('Assertion output')", "logs go to standard error"),
    ] {
        let nodes = if line.contains("n1") { 2 } else { 1 };
        small("echo", nodes, &[SETUP, line, ECHO]).expect("test", 2, &[message]);
    }
}

#[test]
#[ignore = "slow"]
fn a_node_may_forward_a_request_with_its_sender() {
    let forward = "if me == 'n1': return send('n0', body, src=src)";
    let project = small("echo", 2, &[SETUP, forward, ECHO]);
    project.edit("tribunal.toml", "nodes", "availability = 'total'\nnodes");
    project.expect("test", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn the_banner_of_the_python_sdk_is_ignored() {
    let banner = r#"print('Assertion output will be sent to: "/dev/tribunal/sdk.jsonl"\n')"#;
    small("echo", 1, &[banner, SETUP, ECHO]).expect("test", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn a_cas_that_finds_no_key_counts_as_a_read() {
    let handler = [
        SETUP,
        "key = body['key']",
        "if kind == 'write': data[key] = body['value']; return {}",
        "if key not in data: return {'type': 'error', 'code': 20}",
        "if kind == 'read': return {'value': data[key]}",
        "if data[key] != body['from']: return {'type': 'error', 'code': 22}",
        "data[key] = body['to']; return {}",
    ];
    let project = small("lin-kv", 1, &handler);
    project.expect("test", 0, &[]);
    project.edit("node.py", "'code': 22", "'code': 20");
    project.expect("test", 1, &["not linearizable"]);
}

#[test]
#[ignore = "slow"]
fn every_node_must_return_every_kafka_message() {
    let handler = [
        SETUP,
        "if me == 'n1' and kind == 'send': return {'type': 'error', 'code': 11}",
        "if me == 'n1' and kind == 'poll': return {'msgs': call('n0', **body)['msgs']}",
        "log = data.setdefault(body.get('key'), [])",
        "if kind == 'send': log.append([len(log), body['msg']]); return {'offset': len(log) - 1}",
        "if kind != 'poll': return {'offsets': {}}",
        "return {'msgs': {k: data.get(k, [])[at:] for k, at in body['offsets'].items()}}",
    ];
    small("kafka", 2, &handler).expect("test", 0, &[]);
    for incomplete in ["{}", "{'0': call('n0', **body)['msgs']['0']}"] {
        let project = small("kafka", 2, &handler);
        project.edit("node.py", "call('n0', **body)['msgs']", incomplete);
        project.expect("test", 1, &["unseen", "n1 does not return it"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_reply_must_have_the_steps_of_its_transaction() {
    for (steps, code) in [
        ("txn", 0),
        ("txn[:1]", 1),
        ("txn + [['r', 9, None]]", 1),
        ("[[f, k + 1, v] for f, k, v in txn]", 1),
        ("[['r', k, v] for f, k, v in txn]", 1),
        ("[[f, k, v and v + 1000] for f, k, v in txn]", 1),
    ] {
        let handler = [
            SETUP,
            "txn, done = body['txn'], []",
            &format!("for f, k, v in {steps}:"),
            "    if f == 'w': data[k] = v",
            "    done.append([f, k, data.get(k)])",
            "return {'txn': done}",
        ];
        let words: &[&str] = if code == 0 { &[] } else { &["altered transaction"] };
        small("txn-rw-register", 1, &handler).expect("test", code, words);
    }
}

#[test]
#[ignore = "slow"]
fn clients_keep_their_names_and_count_from_one() {
    for (id, code) in [("body['msg_id']", 1), ("src", 1), ("[src, body['msg_id']]", 0)] {
        let count = "data[src] = data.get(src, 0) + 1; assert body['msg_id'] == data[src]";
        let project = small("unique-ids", 1, &[SETUP, count, &format!("return {{'id': {id}}}")]);
        project.expect("test", code, if code == 0 { &[] } else { &["duplicate"] });
    }
}

#[test]
#[ignore = "slow"]
fn numbers_and_strings_arrive_unchanged() {
    let handler = [
        SETUP,
        "if kind == 'echo': return body",
        "n = data[0] = data.get(0, 1 << (96 if me == 'n0' else 200)) + 1",
        r#"sent = {'\0': [n, -n, str(n), f'\0{n}', '\0\0', '\\', '"1e999', 0.1, 1e300, 10**20]}"#,
        "call('lin-kv', type='write', key=n, value=sent)",
        "assert repr(call('lin-kv', type='read', key=n)['value']) == repr(sent)",
        "assert call('lin-kv', type='read', key=n + 1)['code'] == 20",
        "if me == 'n1': assert repr(call('n0', type='echo', it=sent)['it']) == repr(sent)",
        "return {'id': n}",
    ];
    let project = small("unique-ids", 2, &handler);
    project.expect("test", 0, &[]);
    project.edit("node.py", "{'id': n}", "{'id': 1 << 96}");
    project.expect("test", 1, &["duplicate", "79228162514264337593543950336"]);
}

#[test]
#[ignore = "slow"]
fn a_burst_is_not_dropped() {
    let handler = [
        SETUP,
        "if kind == 'work': return time.sleep(0.0005)",
        "if kind == 'read': return {'messages': list(data)}",
        "data[body['message']] = peer = 'n1' if me == 'n0' else 'n0'",
        "if kind == 'gossip': return None",
        "for _ in range(1500): send(peer, {'type': 'work', 'padding': 100 * ' '})",
        "send(peer, {'type': 'gossip', 'message': body['message']}); return {}",
    ];
    let project = small("broadcast", 2, &handler);
    project.edit("tribunal.toml", "seeds", "calls = 6\nseeds");
    project.expect("test --seeds 2", 0, &[]);
    project.expect("test --seeds 4 --faults pause", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn lww_kv_converges_before_the_final_read() {
    let handler = [
        SETUP,
        "if kind == 'read': return {'value': call('lww-kv', type='read', key=0).get('value', 0)}",
        "data[0] = data.get(0, 0) + body['delta']",
        "call('lww-kv', type='write', key=0, value=data[0]); return {}",
    ];
    let project = small("g-counter", 1, &handler);
    project.expect("test --seeds 12", 0, &[]);
    project.edit("tribunal.toml", "nodes", "recovery_time = '1s'\nnodes");
    project.expect("test --seeds 12", 0, &[]);
}

#[test]
#[ignore = "slow"]
fn availability_is_required_only_of_a_node_that_clients_reach() {
    let total = |nodes, line| {
        let project = small("echo", nodes, &[SETUP, line, ECHO]);
        project.edit("tribunal.toml", "[m", "call_timeout = '300ms'\n[m");
        project.edit("tribunal.toml", "nodes", "availability = 'total'\nnodes");
        project
    };
    let correct = total(1, "pass");
    for faults in ["loss", "delay", "slow_link"] {
        correct.expect(&format!("test --seeds 6 --faults {faults}"), 0, &[]);
    }
    for (nodes, line, faults) in [
        (1, "if body['msg_id'] == 2: return None", "loss"),
        (1, "if body['msg_id'] == 2: return {'type': 'error', 'code': 11}", "delay"),
        (2, "if me == 'n1': call('n0', **body)", "partition"),
    ] {
        let command = format!("test --seeds 20 --faults {faults}");
        total(nodes, line).expect(&command, 1, &["not totally available"]);
    }
}

#[test]
#[ignore = "slow"]
fn nodes_may_wait_for_each_other_in_init() {
    for wait in [
        "send(peer, {'type': 'hello'}); input()",
        "send(peer, {'type': 'hello'}) if me == 'n1' else input()",
    ] {
        let handler = [
            "peer = 'n1' if me == 'n0' else 'n0'",
            &format!("if kind == 'init': {wait}"),
            SETUP,
            ECHO,
        ];
        small("echo", 2, &handler).expect("test", 0, &[]);
    }
}
