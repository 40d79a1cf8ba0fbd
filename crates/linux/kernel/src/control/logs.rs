//! Takes what the machines' system calls have logged.

use crate::excerpts::Excerpts;
use crate::host::with_kernel;
use crate::log::Record;
use crate::trigger::Effect;

/// Takes the effects that were logged since the last call.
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

/// Like [`records`], but the next ones are added to `spare`, whose memory is thus reused.
pub fn exchange_records(spare: Vec<Record>) -> Vec<Record> {
    with_kernel(|kernel| std::mem::replace(&mut kernel.log, spare))
}

/// Takes the bytes that the records' excerpts stand for. Call this last, after [`effects`].
pub fn take_excerpts() -> Excerpts {
    with_kernel(|kernel| std::mem::take(&mut kernel.excerpts))
}
