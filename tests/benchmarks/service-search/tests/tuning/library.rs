//! This half's bugs in the services of the library, and their correct versions.

mod documents {
    use crate::common::check_documents;
    use service_search::documents::Bug;
    use tribunal::Trial;
    use tribunal::checkers::Verdict;

    #[tribunal::test(seeds = 5000)]
    async fn correct(trial: Trial) -> Verdict {
        check_documents(trial, Bug::None).await
    }

    /// An append does not mark its document for the archive.
    ///
    /// Needs a document that has had only appends, two idle minutes, and a read.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_append_not_dirty(trial: Trial) -> Verdict {
        check_documents(trial, Bug::AppendNotDirty).await
    }

    /// A request opens a document without checking again under the write lock.
    ///
    /// Needs two threads with the first requests for one key, and a preemption between the two
    /// locks.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_opened_twice(trial: Trial) -> Verdict {
        check_documents(trial, Bug::OpenedTwice).await
    }
}

mod partition {
    use crate::common::check_partition;
    use service_search::partition::Bug;
    use tribunal::Trial;
    use tribunal::checkers::Verdict;

    #[tribunal::test(seeds = 5000)]
    async fn correct(trial: Trial) -> Verdict {
        check_partition(trial, Bug::None).await
    }

    /// A leader stops waiting for silent followers before the controller has agreed.
    ///
    /// Needs a leader that is cut off with an update, whose client waits until it is acknowledged.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_shrinks_unconfirmed(trial: Trial) -> Verdict {
        check_partition(trial, Bug::ShrinksUnconfirmed).await
    }

    /// A follower that learns of a new epoch drops the entries beyond its high watermark.
    ///
    /// Needs a follower that restarts or sees an election, and is elected before it has fetched the
    /// dropped entries again.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_truncates_to_watermark(trial: Trial) -> Verdict {
        check_partition(trial, Bug::TruncatesToWatermark).await
    }

    /// A compaction leaves the entries beyond its snapshot out of the new file.
    ///
    /// Needs overlapping updates at a compaction, and a restart before the next one. That broker
    /// must then lead.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_compaction_drops_tail(trial: Trial) -> Verdict {
        check_partition(trial, Bug::CompactionDropsTail).await
    }
}

mod segments {
    use crate::common::check_segments;
    use service_search::segments::Bug;
    use tribunal::Trial;
    use tribunal::checkers::Verdict;

    #[tribunal::test(seeds = 5000)]
    async fn correct(trial: Trial) -> Verdict {
        check_segments(trial, Bug::None).await
    }

    /// A merge removes the old segments although it could not write the new one.
    ///
    /// Needs an error at the write or the sync of a merge, and a restart before the next merge.
    #[tribunal::test(seeds = 5000, expected = "violated", shrink = false)]
    async fn bug_merge_error_ignored(trial: Trial) -> Verdict {
        check_segments(trial, Bug::MergeErrorIgnored).await
    }
}
