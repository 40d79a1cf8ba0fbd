# A new leader appends behind what it had decided before, not behind the index that it just wrote.
s/append_on_decided_prefix(suffix)/append_on_prefix(old_decided_idx, suffix)/
s/pub(crate) fn append_on_decided_prefix/#[expect(dead_code)] &/
