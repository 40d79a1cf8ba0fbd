//! A valid, an invalid and a malformed history for each model and checker.

use check::recorded::{CHECKERS, Judge, MODELS, TXNS};

/// One test case: the table that lists a checker, the checker's name, a valid history, an invalid
/// history, and a malformed history with its expected error.
pub type Row =
    (&'static [Judge], &'static str, &'static str, &'static str, (&'static str, &'static str));

pub const ROWS: &[Row] = &[
    (
        MODELS,
        "cas-register",
        "0 invoke write 4; 0 ok write 4;
         0 invoke cas [4 2]; 0 ok cas [4 2];
         1 invoke read; 1 ok read 2",
        "0 invoke write 4; 0 ok write 4;
         0 invoke write 2; 0 ok write 2;
         1 invoke read; 1 ok read 4",
        ("0 invoke cas 4", "line 1: cas of 4: expected the value that is expected and the new one"),
    ),
    (
        MODELS,
        "multi-register",
        "0 invoke txn [[:write :x 1] [:read :y nil]]; 0 ok txn [[:write :x 1] [:read :y 0]];
         0 invoke txn [[:r :x nil]]; 0 ok txn [[:r :x 1]]",
        "0 invoke txn [[:write :x 1] [:write :y 1]]; 0 ok txn [[:write :x 1] [:write :y 1]];
         0 invoke txn [[:r :x nil] [:r :y nil]]; 0 ok txn [[:r :x 1] [:r :y 0]]",
        (
            "0 invoke txn [[:write :x 1]]; 0 ok txn [[:read :x 1]]",
            "line 2: txn of [[:read :x 1]]: expected what was asked",
        ),
    ),
    (
        MODELS,
        "kv",
        "0 invoke put [\"a\" \"x\"]; 0 ok put;
         0 invoke append [\"a\" \"y\"]; 0 ok append;
         1 invoke get [\"a\" nil]; 1 ok get [\"a\" \"xy\"]",
        "0 invoke put [\"a\" \"x\"]; 0 ok put; 1 invoke get [\"a\" nil]; 1 ok get \"y\"",
        ("0 invoke put 3", "line 1: put of 3: expected a :key beside the :value"),
    ),
    (
        MODELS,
        "counter",
        "0 invoke add 2; 0 ok add 2; 1 invoke read; 1 ok read 2",
        "0 invoke add 2; 0 ok add 2; 1 invoke read; 1 ok read 0",
        ("0 invoke add :x", "line 1: add of :x: expected an integer"),
    ),
    (
        MODELS,
        "fetch-and-add",
        "0 invoke fetch-and-add 2; 0 ok fetch-and-add 0; 1 invoke read; 1 ok read 2",
        "0 invoke fetch-and-add 2; 0 ok fetch-and-add 0;
         1 invoke fetch-and-add 1; 1 ok fetch-and-add 0",
        ("0 invoke sub 2", "line 1: :f \"sub\": expected fetch-and-add or read"),
    ),
    (
        MODELS,
        "mutex",
        "0 invoke acquire; 0 ok acquire; 1 invoke release; 1 ok release",
        "0 invoke acquire; 0 ok acquire; 1 invoke acquire; 1 ok acquire",
        ("0 invoke lock", "line 1: :f \"lock\": expected acquire or release"),
    ),
    (
        MODELS,
        "owner-mutex",
        "0 invoke acquire; 0 ok acquire;
         0 invoke release; 0 ok release;
         1 invoke acquire; 1 ok acquire",
        "0 invoke acquire; 0 ok acquire; 1 invoke release; 1 ok release",
        ("-1 invoke acquire", "line 1: acquire of nil: expected a :process of 0 or more"),
    ),
    (
        MODELS,
        "reentrant-mutex",
        "0 invoke acquire; 0 ok acquire; 0 invoke acquire; 0 ok acquire",
        "0 invoke acquire; 0 ok acquire;
         0 invoke acquire; 0 ok acquire;
         0 invoke release; 0 ok release;
         1 invoke acquire; 1 ok acquire",
        ("-1 invoke acquire", "line 1: acquire of nil: expected a :process of 0 or more"),
    ),
    (
        MODELS,
        "reentrant-fenced-mutex",
        "0 invoke acquire {:client \"a\"}; 0 ok acquire {:client \"a\", :fence 7};
         5 invoke acquire {:client \"a\"}; 5 ok acquire {:client \"a\", :fence 7}",
        "0 invoke acquire; 0 ok acquire 7;
         0 invoke release; 0 ok release;
         1 invoke acquire; 1 ok acquire 7",
        (
            "0 invoke acquire; 0 ok acquire -1",
            "line 2: acquire of -1: expected a fence of 0 or more",
        ),
    ),
    (
        MODELS,
        "fenced-mutex",
        "0 invoke acquire; 0 ok acquire 1;
         0 invoke release 1; 0 ok release;
         1 invoke acquire; 1 ok acquire 2",
        "0 invoke acquire; 0 ok acquire 2;
         0 invoke release 2; 0 ok release;
         1 invoke acquire; 1 ok acquire 2",
        (
            "0 invoke acquire; 0 ok acquire -1",
            "line 2: acquire of -1: expected a fence of 0 or more",
        ),
    ),
    (
        MODELS,
        "set",
        "0 invoke add 1; 0 ok add true;
         1 invoke contains 1; 1 ok contains true;
         1 invoke contains 2; 1 ok contains false",
        "0 invoke add 1; 0 ok add; 1 invoke contains 1; 1 ok contains false",
        ("0 invoke contains 1; 0 ok contains 7", "line 2: contains of 7: expected true or false"),
    ),
    (
        MODELS,
        "set",
        "0 invoke add 1; 0 ok add; 1 invoke read; 1 ok read #{1}",
        "0 invoke add 1; 0 ok add; 1 invoke read; 1 ok read []",
        ("0 invoke read; 0 ok read 7", "line 2: read of 7: expected a set or a list"),
    ),
    (
        MODELS,
        "queue",
        "0 invoke enqueue 1; 0 ok enqueue;
         0 invoke enq 2; 0 ok enq;
         1 invoke dequeue; 1 ok dequeue 1",
        "0 invoke enqueue 1; 0 ok enqueue;
         0 invoke enq 2; 0 ok enq;
         1 invoke dequeue; 1 ok dequeue 2",
        (
            "0 invoke enqueue :empty",
            "line 1: enqueue of :empty: expected an element other than nil and empty",
        ),
    ),
    (
        MODELS,
        "stack",
        "0 invoke push 1; 0 ok push; 0 invoke push 2; 0 ok push; 1 invoke pop; 1 ok pop 2",
        "0 invoke push 1; 0 ok push; 1 invoke pop; 1 ok pop :empty",
        ("0 invoke enq 1", "line 1: :f \"enq\": expected push or pop"),
    ),
    (
        MODELS,
        "log",
        "0 invoke append :a; 0 ok append 0;
         1 invoke read 0; 1 ok read :a;
         1 invoke read 1; 1 ok read :end",
        "0 invoke append :a; 0 ok append 0; 1 invoke append :b; 1 ok append 0",
        ("0 invoke read -1", "line 1: read of -1: expected an offset of 0 or more"),
    ),
    (
        CHECKERS,
        "bank",
        "0 invoke read; 0 ok read {0 10, 1 0};
         0 invoke transfer {:from 0, :to 1, :amount 3}; 0 ok transfer;
         0 invoke read; 0 ok read {0 7, 1 3}",
        "0 invoke read; 0 ok read {0 10, 1 0}; 0 invoke read; 0 ok read {0 10, 1 3}",
        ("0 invoke transfer {:from 0}", "line 1: transfer of {:from 0}: expected {:from a"),
    ),
    (
        CHECKERS,
        "counter",
        "0 invoke add 2; 0 ok add 2; 1 invoke read; 1 ok read 2",
        "0 invoke add 2; 0 ok add 2; 1 invoke read; 1 ok read 3",
        ("0 invoke read; 0 ok read [1]", "line 2: read of [1]: expected an integer"),
    ),
    (
        CHECKERS,
        "set",
        "0 invoke add 1; 0 ok add; 1 invoke read; 1 ok read [1]",
        "0 invoke add 1; 0 ok add; 1 invoke read; 1 ok read []",
        ("0 invoke remove 1", "line 1: :f \"remove\": expected add or read"),
    ),
    (
        CHECKERS,
        "set-full",
        "0 invoke add 1; 0 ok add 1; 1 invoke read; 1 ok read #{1}",
        "0 invoke add 1; 0 ok add 1; 1 invoke read; 1 ok read #{}",
        ("0 invoke remove 1", "line 1: :f \"remove\": expected add or read"),
    ),
    (
        CHECKERS,
        "total-queue",
        "0 invoke enqueue 1; 0 ok enqueue 1; 1 invoke drain; 1 ok drain [1]",
        "0 invoke enqueue 1; 0 ok enqueue 1; 1 invoke drain; 1 ok drain []",
        ("0 invoke peek", "line 1: :f \"peek\": expected enqueue or dequeue"),
    ),
    (
        CHECKERS,
        "unique-ids",
        "0 invoke generate; 0 ok generate \"a-1\"; 0 invoke generate; 0 ok generate [1 2]",
        "0 invoke generate; 0 ok generate 7; 1 invoke generate; 1 ok generate 7",
        ("0 invoke generate; 0 ok generate", "line 2: generate of nil: expected the identifier"),
    ),
    (
        CHECKERS,
        "monotonic",
        "0 invoke read; 0 ok read [{:val 1, :sts 9.5M} {:val 2, :sts 10.25M}]",
        "0 invoke read; 0 ok read [{:val 1, :sts 10.5M} {:val 2, :sts 9.25M}]",
        ("0 invoke read; 0 ok read [1]", "line 2: read of [1]: expected rows such as"),
    ),
    (
        CHECKERS,
        "causal-reverse",
        "0 invoke write 1; 0 ok write 1; 0 invoke write 2; 1 invoke read; 1 ok read [1 2]",
        "0 invoke write 1; 0 ok write 1; 0 invoke write 2; 1 invoke read; 1 ok read [2]",
        ("0 invoke remove 1", "line 1: :f \"remove\": expected add or read"),
    ),
    (
        CHECKERS,
        "long-fork",
        "0 invoke read [[:r 0 nil] [:r 1 nil]]; 0 ok read [[:r 0 1] [:r 1 nil]];
         1 invoke read [[:r 0 nil] [:r 1 nil]]; 1 ok read [[:r 0 1] [:r 1 1]]",
        "0 invoke read [[:r 0 nil] [:r 1 nil]]; 0 ok read [[:r 0 1] [:r 1 nil]];
         1 invoke read [[:r 0 nil] [:r 1 nil]]; 1 ok read [[:r 0 nil] [:r 1 1]]",
        ("0 invoke read 4", "line 1: read of 4: expected a list of [:w k v] and [:r k v]"),
    ),
    (
        CHECKERS,
        "broadcast",
        "0 invoke broadcast 1; 0 ok broadcast 1; 1 invoke read; 1 ok read [1 1]",
        "0 invoke broadcast 1; 0 ok broadcast 1; 1 invoke read; 1 ok read nil",
        ("0 invoke read; 0 ok read 1", "line 2: read of 1: expected a set or a list"),
    ),
    (
        CHECKERS,
        "g-set",
        "0 invoke add 1; 0 ok add 1; 1 invoke read; 1 ok read []; 1 invoke read; 1 ok read [1]",
        "0 invoke add 1; 0 ok add 1; 1 invoke read; 1 ok read [1]; 1 invoke read; 1 ok read []",
        ("0 invoke remove 1", "line 1: :f \"remove\": expected add or read"),
    ),
    (
        CHECKERS,
        "g-counter",
        "0 invoke add 2; 0 ok add 2;
         1 invoke read; 1 ok read 0;
         1 invoke final-read; 1 ok final-read 2",
        "0 invoke add 2; 0 ok add 2; 1 invoke final-read; 1 ok final-read 0",
        ("0 invoke add 1.5", "line 1: add of 1.5: expected an integer"),
    ),
    (
        CHECKERS,
        "pn-counter",
        "0 invoke add -2; 2 invoke add 5; 2 info add 5; 1 invoke final-read; 1 ok final-read 3",
        "0 invoke add -2; 2 invoke add 5; 2 info add 5; 1 invoke final-read; 1 ok final-read 1",
        ("0 invoke decrement 1", "line 1: :f \"decrement\": expected add or read"),
    ),
    (
        CHECKERS,
        "echo",
        "0 invoke echo \"a\"; 0 ok echo {:type \"echo_ok\", :echo \"a\"}",
        "0 invoke echo \"a\"; 0 ok echo {:type \"echo_ok\", :echo \"b\"}",
        ("0 invoke read", "line 1: :f \"read\": expected echo"),
    ),
    (
        CHECKERS,
        "kafka",
        "0 invoke send [[:send :k 4]]; 0 ok send [[:send :k [0 4]]];
         1 invoke poll [[:poll]]; 1 ok poll [[:poll {:k [[0 4]]}]]",
        "0 invoke send [[:send :k 4]]; 0 ok send [[:send :k [0 4]]];
         1 invoke poll [[:poll]]; 1 ok poll [[:poll {:k [[1 4]]}]]",
        ("0 invoke read", "line 1: :f \"read\": expected send, poll"),
    ),
    (
        TXNS,
        "list-append",
        "0 invoke txn [[:append :x 1]]; 0 ok txn [[:append :x 1]];
         1 invoke txn [[:r :x nil]]; 1 ok txn [[:r :x [1]]]",
        "0 invoke txn [[:append :x 1]]; 0 ok txn [[:append :x 1]];
         1 invoke txn [[:r :x nil]]; 1 ok txn [[:r :x nil]]",
        (
            "0 invoke txn [[:append :x]]",
            "line 1: txn of [[:append :x]]: expected a list of [:append k v]",
        ),
    ),
    (
        TXNS,
        "rw-register",
        "0 invoke txn [[:w :x 1]]; 0 ok txn [[:w :x 1]];
         1 invoke txn [[:r :x nil]]; 1 ok txn [[:r :x 1]]",
        "0 invoke txn [[:w :x 1]]; 0 ok txn [[:w :x 1]];
         1 invoke txn [[:r :x nil]]; 1 ok txn [[:r :x 2]]",
        ("0 invoke transfer 1", "line 1: :f \"transfer\": expected txn"),
    ),
];
