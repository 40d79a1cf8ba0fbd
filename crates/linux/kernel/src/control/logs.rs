//! Takes what the machines' system calls have logged.

use crate::excerpts::Excerpts;
use crate::host::with_kernel;
use crate::log::Record;
use crate::trigger::Effect;

/// Takes the *effects* that were logged since the last call: the system calls that change a disk,
/// send or listen.
pub fn effects() -> Vec<Effect> {
    with_kernel(|kernel| {
        let logged = std::mem::take(&mut kernel.triggers.effects);
        let write =
            |Effect { at, machine, thread, label, stop, sent, is_answerable, epoch }| Effect {
                at,
                machine,
                thread,
                label: kernel.write_label(label),
                stop,
                sent,
                is_answerable,
                epoch,
            };
        logged.into_iter().map(write).collect()
    })
}

/// Takes the records that were logged since the last call.
pub fn records() -> Vec<Record> {
    exchange_records(Vec::new())
}

/// Like [`records`], but later records are appended to `spare`, which reuses its allocation.
pub fn exchange_records(spare: Vec<Record>) -> Vec<Record> {
    with_kernel(|kernel| std::mem::replace(&mut kernel.log, spare))
}

/// Takes the message bytes to which the records' excerpts refer. Call this last, after [`effects`].
pub fn take_excerpts() -> Excerpts {
    with_kernel(|kernel| std::mem::take(&mut kernel.excerpts))
}
