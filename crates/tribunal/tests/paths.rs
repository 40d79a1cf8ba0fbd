//! Every public path of the first release, which must keep compiling. The list was generated from
//! rustdoc's JSON output, hidden items included. Never remove a name from it.

#![expect(deprecated, unused_imports, reason = "the test is that the imports resolve")]

macro_rules! paths {
    ($($(#[$cfg:meta])? $($module:ident)::+: $($item:ident)*;)*) => {$(
        $(#[$cfg])?
        const _: () = {
            use $($module)::+::{$($item),*};
        };
    )*};
}

paths! {
    tribunal: Client Explored Failure Machine Registry Trial explore explore_with in_ci main
        proptest replay replay_all run_from serde test;
    tribunal::checkers: Anomaly Budget Conflict Consistency DEAD_END Decision Explanation Judged
        Keyed Method Model Online Options PartReport Report STEPS Told Verdict check linearizable
        linearizable_within validate;
    tribunal::checkers::cache: Cache;
    tribunal::checkers::clock: Clock;
    tribunal::checkers::commit: Commit Outcome Parties Told Transaction;
    tribunal::checkers::conservation: Bank BankOp BankRet Ledger Reservations counter;
    tribunal::checkers::convergence: Convergence Siblings;
    tribunal::checkers::delivery: Delivery MonotonicOp MonotonicRet Set SetOp SetRet SetTally
        TotalQueue causal_reverse monotonic unique_ids;
    tribunal::checkers::idempotency: Answer Idempotency;
    tribunal::checkers::isolation: Analysis Certificate Coverage Dependency EVERY Guarantee
        Isolation Judgement Level ListHistory ListOp Moment Named Online Order Phenomenon RwHistory
        RwOp Standing Step Stop Transactional UnknownGuarantee UnknownLevel Witness list_append
        long_fork rw_register;
    tribunal::checkers::models: Access Accessed Counter CounterOp CounterRet FencedMutex FencedOp
        FencedRet FencedState FetchAndAdd FetchAndAddOp Fetched Holds KeyValue KeyValueOp
        KeyValueRet ListedSet ListedSetOp ListedSetRet Log LogOp LogRet LogState MultiRegister Mutex
        MutexOp MutexRet Queue QueueOp QueueRet QueueState ReentrantFencedMutex ReentrantFencedState
        ReentrantMutex Register RegisterOp RegisterRet Set SetOp SetRet Stack StackOp StackRet
        StackState UnownedMutex;
    tribunal::checkers::progress: Progress;
    tribunal::checkers::recorded: CHECKERS Dialect Evidence Judge MODELS Opinion Recording Records
        Shown TXNS Terms bank checker guarantee model readers txn;
    tribunal::clocks: Clock Close Hybrid Lamport Property Trial Violation;
    tribunal::clocks::naive: Wall;
    tribunal::explorer: Anomaly AnyScenario Broken Budget CaseFor ConfigOf Drafts Effort Engine
        Exhibit Expected Finding Metric Narrow OpOf Outcome Pending Planted Progress Record Replay
        Replayed Report Repro ReproError Run Sample Scenario Seen Shape Shard Share Shrunk Status
        Strategy Swept Unit Verdict Why campaign_of case_of_bytes case_of_seed explore explore_shard
        judge judge_recorded merge seed_of serde shrink;
    tribunal::explorer::any: AnyScenario Exhibit On Replay Replayed exhibit;
    tribunal::explorer::campaign: Broken Budget Finding Progress Report Shard Share Tally
        campaign_of explore explore_shard merge seed_of;
    tribunal::explorer::drafts: Drafts;
    tribunal::explorer::engine: Engine REAL REAL_KINDS;
    tribunal::explorer::generate: Narrow case_of_bytes case_of_seed time_to_end;
    tribunal::explorer::judge: Live Outcome Panic Record Turn Watch catch conclude ended judge
        judge_recorded no_such_way;
    tribunal::explorer::look: Seen;
    tribunal::explorer::measure: Metric Sample Unit;
    tribunal::explorer::page: Inside Run save;
    tribunal::explorer::planted: Planted;
    #[cfg(feature = "real")]
    tribunal::explorer::real: Answered AskError Error FileError Process Real StartError Tally Terms
        ask deploy example serve;
    tribunal::explorer::repro: CaseHeader Header MAX_BYTES REPRO_VERSION Repro ReproError Status
        below beside folder header hex id in_ci keep parse read save survives write;
    tribunal::explorer::scenario: CaseFor ConfigOf Expected OpOf Run Scenario Shape;
    tribunal::explorer::search: Strategy Swept;
    tribunal::explorer::shrink: Effort Shrunk shrink;
    tribunal::explorer::story: MOST_LINES plural size tell terse time title;
    tribunal::explorer::why: Futures Nearest Part Turning Why Without;
    tribunal::foreign: Codec Foreign Journal Records Serde Stored Wrote text;
    tribunal::foreign::document: Delivery Document DocumentScenario Known Msg Replica;
    tribunal::foreign::log: Boot Change Command Entry LogScenario Op Refused ReplicatedLog Ret
        Server Setup Short scenarios settled_at;
    tribunal::foreign::membership: Boot Member Membership MembershipScenario Op Out Timer;
    tribunal::foreign::progress: Standing leader_gets_on patience settled_at;
    tribunal::history: Actor Answer Event History Operation Outcome Told What;
    tribunal::history::edn: scalar value write;
    tribunal::history::jsonl: MAX_LINE Problem ReadError VERSION WriteError Writer read write;
    tribunal::history::recorded: Format Kind Misread Problem Process Recorded read;
    tribunal::history::sessions: ABORTED Access accesses;
    tribunal::history::text: decode;
    tribunal::history::value: Scalar Value;
    tribunal::node: Answer Context Cx Data Dice Effect EffectKind Incarnation Map Mutation
        MutationKind Node NodeId Observe Reason RequestId Set Step StepId UnknownMutation mix
        variant;
    tribunal::node::map: Entry Iter IterMut Map Set;
    tribunal::node::reading: Choice Fields Names choice newtype record record_variant tuple
        tuple_variant unit;
    tribunal::node::testing: Cluster Machine answers forced sent;
    tribunal::placement: Bounded Claims Figure Hash Jump Name Placement Property Rendezvous Ring
        Trial Violation jump point xxh3;
    tribunal::placement::naive: ArticleRing Modulo;
    tribunal::prelude: Actor Anomaly Budget CaseFor Cx Deserialize Effect Expected Explored
        FaultKind Faults History Just Model Mutation MutationKind Narrow Node NodeId Observe Outcome
        RequestId Run Scenario Scene Serialize Shape Step Strategy Verdict World any explore
        linearizable prop_oneof replay replay_all;
    tribunal::rolling: Rolling Written;
    tribunal::service: Client Ending Failure Judgement KINDS Machine NOT_EXERCISED Target Test Trial
        target tell test;
    tribunal::world: Acted Address Attempts Call Case CaseOf Clients Clock Digest Direction Drawn
        Edge EffectPattern End Fault FaultKind Faults Happening Kept Kind Lane Make Misuse Mutant
        Network NodeIds Order Origin Outline Place Profile Scene Seed Sent Stage SyncFailure
        TraceEvent Uses Went World describe describe_with;
    tribunal::world::case: CASE_VERSION Call Case CaseOf Clients MAX_CLIENTS MAX_NODES Network
        Profile Seed plain;
    tribunal::world::case::nodes: deserialize serialize;
    tribunal::world::fault: Address Direction Edge EffectPattern Fault FaultKind Faults Kind Origin
        Place SyncFailure;
    tribunal::world::parts: Act Change Cluster Ending Failing Fate Host Late Links MONOTONIC
        OriginId Origins Pause Plan QUEUE_LIMIT Queue START STEP_LIMIT Trace WALL act boot_later
        describe describe_end disk_dice last_asked nanos stop strike texts told_of;
}

/// A program can import its own types with `*` too, so the prelude must not gain these names.
#[test]
fn the_prelude_leaves_common_names_to_the_program() {
    mod own {
        pub struct Client;
        pub struct Failure;
        pub struct Machine;
        pub struct Request;
        pub struct Trial;
    }
    use own::*;
    use tribunal::prelude::*;

    assert_eq!(size_of_val(&(Client, Failure, Machine, Request, Trial)), 0);
}
