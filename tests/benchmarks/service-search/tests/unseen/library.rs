//! This half's bugs in the services of the library.

mod documents {
    use crate::common::check_documents;
    use service_search::documents::Bug;
    use tribunal::Trial;
    use tribunal::checkers::Verdict;

    /// A reader takes the revision for its view after it has released the text's lock.
    ///
    /// Needs an update on another thread between those two steps, and a later read.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_stale_view(trial: Trial) -> Verdict {
        check_documents(trial, Bug::StaleView).await
    }
}

mod partition {
    use crate::common::check_partition;
    use service_search::partition::Bug;
    use tribunal::Trial;
    use tribunal::checkers::Verdict;

    /// A new leader answers before its high watermark has reached the start of its epoch.
    ///
    /// Needs a leader that restarts or is replaced, and a read before its followers have fetched.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_read_before_watermark(trial: Trial) -> Verdict {
        check_partition(trial, Bug::ReadBeforeWatermark).await
    }

    /// A lease runs from the arrival of the controller's reply, and not from the heartbeat.
    ///
    /// Needs a reply that is held up until another leader has committed an update, and a read just
    /// after it.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_lease_from_reply(trial: Trial) -> Verdict {
        check_partition(trial, Bug::LeaseFromReply).await
    }

    /// A follower installs a snapshot only in memory, and appends the next entries to its old file.
    ///
    /// Needs a follower that falls behind a compaction, catches up, and restarts before its own
    /// next compaction. It must be elected before it fetches again.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_snapshot_not_saved(trial: Trial) -> Verdict {
        check_partition(trial, Bug::SnapshotNotSaved).await
    }

    /// A leader compares only the length of a follower's log with its own, and not its last epoch.
    ///
    /// Needs a leader that is replaced with an uncommitted entry, follows, and is elected again.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_epochs_not_compared(trial: Trial) -> Verdict {
        check_partition(trial, Bug::EpochsNotCompared).await
    }
}

mod segments {
    use crate::common::check_segments;
    use service_search::segments::Bug;
    use tribunal::Trial;
    use tribunal::checkers::Verdict;

    /// A merge removes the old segments newest first.
    ///
    /// Needs a deleted key, and a crash between the removals of its deletion and of its old value.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_newest_removed_first(trial: Trial) -> Verdict {
        check_segments(trial, Bug::NewestRemovedFirst).await
    }

    /// The background merge keeps the active segment, whose number is lower than that of its
    /// result.
    ///
    /// Needs a minute with a half-full segment, an update, and a restart before the next merge.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_merge_outranks_writes(trial: Trial) -> Verdict {
        check_segments(trial, Bug::MergeOutranksWrites).await
    }
}
