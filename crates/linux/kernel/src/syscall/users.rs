//! Calls on the caller's users, groups and capabilities.
//!
//! Linux keeps them for each thread, and C libraries repeat a change on every thread. Here the
//! process has them, so the repetitions change nothing.

use super::Call;
use super::flags::{PR_CAP_AMBIENT, PR_CAPBSET_DROP, PR_CAPBSET_READ, PR_SET_SECUREBITS};
use crate::credentials::{
    CAP_SETGID, CAP_SETPCAP, CAP_SETUID, CAPABILITIES, Credentials, Ids, UNCHANGED,
};
use crate::errno::{SysResult, fail, unsupported};
use crate::id::Pid;
use crate::memory::{Addr, Plain as _, plain};
use libc::{EINVAL, EPERM};

const CAPABILITIES_V3: u32 = 0x2008_0522;

/// The parameter of a handler for user ids.
pub(super) const USERS: bool = true;
/// The parameter of a handler for group ids.
pub(super) const GROUPS: bool = false;

/// Returns the caller's user or group ids, and whether it may set them to any value.
fn ids(call: &Call<'_>, is_user: bool) -> (Ids, bool) {
    let own = call.kernel.credentials();
    if is_user { (own.user, own.has(CAP_SETUID)) } else { (own.group, own.has(CAP_SETGID)) }
}

fn update(call: &mut Call<'_>, change: impl FnOnce(&mut Credentials)) -> SysResult {
    let mut new = call.kernel.credentials().clone();
    change(&mut new);
    call.kernel.set_credentials(call.pid(), new);
    Ok(0)
}

fn set_ids(call: &mut Call<'_>, is_user: bool, new: Ids) -> SysResult {
    let keeps_capabilities = call.resources().keeps_capabilities;
    update(call, |credentials| {
        if is_user {
            credentials.set_user(new, keeps_capabilities)
        } else {
            credentials.group = new
        }
    })
}

pub(super) fn get_real<const IS_USER: bool>(call: &mut Call<'_>) -> SysResult {
    Ok(ids(call, IS_USER).0.real as usize)
}

pub(super) fn get_effective<const IS_USER: bool>(call: &mut Call<'_>) -> SysResult {
    Ok(ids(call, IS_USER).0.effective as usize)
}

pub(super) fn get_all<const IS_USER: bool>(
    call: &mut Call<'_>,
    real: Addr,
    effective: Addr,
    saved: Addr,
) -> SysResult {
    let (own, _) = ids(call, IS_USER);
    for (address, id) in [(real, own.real), (effective, own.effective), (saved, own.saved)] {
        call.memory.put(address, &id)?;
    }
    Ok(0)
}

/// Handles `setuid` and `setgid`.
pub(super) fn set<const IS_USER: bool>(call: &mut Call<'_>, id: u32) -> SysResult {
    match ids(call, IS_USER) {
        _ if id == UNCHANGED => fail(EINVAL),
        (_, true) => set_all::<IS_USER>(call, id, id, id),
        (old, false) if [old.real, old.saved].contains(&id) => {
            set_all::<IS_USER>(call, UNCHANGED, id, UNCHANGED)
        }
        _ => fail(EPERM),
    }
}

/// Handles `setreuid` and `setregid`.
pub(super) fn set_two<const IS_USER: bool>(
    call: &mut Call<'_>,
    real: u32,
    effective: u32,
) -> SysResult {
    let (old, is_privileged) = ids(call, IS_USER);
    if !is_privileged && ![UNCHANGED, old.real, old.effective].contains(&real) {
        return fail(EPERM);
    }
    let is_saved = real != UNCHANGED || ![UNCHANGED, old.real].contains(&effective);
    let effective = if effective == UNCHANGED { old.effective } else { effective };
    set_all::<IS_USER>(call, real, effective, if is_saved { effective } else { UNCHANGED })
}

/// Handles `setresuid` and `setresgid`.
pub(super) fn set_all<const IS_USER: bool>(
    call: &mut Call<'_>,
    real: u32,
    effective: u32,
    saved: u32,
) -> SysResult {
    let (old, is_privileged) = ids(call, IS_USER);
    let [real, effective, saved] =
        [(real, old.real), (effective, old.effective), (saved, old.saved)]
            .map(|(new, old)| if new == UNCHANGED { old } else { new });
    if !is_privileged && ![real, effective, saved].into_iter().all(|id| old.contains(id)) {
        return fail(EPERM);
    }
    set_ids(call, IS_USER, Ids { real, effective, saved, file: effective })
}

/// Handles `setfsuid` and `setfsgid`, which return the old id whether or not they change it.
pub(super) fn set_file<const IS_USER: bool>(call: &mut Call<'_>, id: u32) -> SysResult {
    let (old, is_privileged) = ids(call, IS_USER);
    if id != UNCHANGED && (is_privileged || old.contains(id)) {
        set_ids(call, IS_USER, Ids { file: id, ..old })?;
    }
    Ok(old.file as usize)
}

pub(super) fn getgroups(call: &mut Call<'_>, len: i32, list: Addr) -> SysResult {
    let groups = &call.kernel.credentials().groups;
    match usize::try_from(len) {
        Ok(0) => {}
        Ok(len) if len >= groups.len() => {
            for (index, group) in groups.iter().enumerate() {
                call.memory.put(list.offset(index * u32::SIZE), group)?;
            }
        }
        _ => return fail(EINVAL),
    }
    Ok(groups.len())
}

pub(super) fn setgroups(call: &mut Call<'_>, len: u32, list: Addr) -> SysResult {
    const MAX_GROUPS: u32 = 65_536;
    if !call.kernel.credentials().has(CAP_SETGID) {
        return fail(EPERM);
    } else if len > MAX_GROUPS {
        return fail(EINVAL);
    }
    let groups = (0..len as usize).map(|index| call.memory.get(list.offset(index * u32::SIZE)));
    let mut groups = groups.collect::<Result<Vec<u32>, _>>()?;
    groups.sort_unstable();
    update(call, |own| own.groups = groups)
}

plain! {
    /// `struct __user_cap_data_struct`, which holds half of each set.
    struct Sets { effective: u32, permitted: u32, inheritable: u32 }
}

/// Checks the version in the header of `capget` or `capset`, and returns the thread that it names.
fn read_header(call: &Call<'_>, header: Addr) -> SysResult<Option<Pid>> {
    if call.memory.get::<u32>(header)? != CAPABILITIES_V3 {
        call.memory.put(header, &CAPABILITIES_V3)?;
        return Ok(None);
    }
    Ok(Some(call.pids().global(call.memory.get(header.offset(u32::SIZE))?)))
}

pub(super) fn capget(call: &mut Call<'_>, header: Addr, sets: Addr) -> SysResult {
    let of = match read_header(call, header)? {
        _ if sets.is_null() => return Ok(0),
        None | Some(..0) => return fail(EINVAL),
        Some(0) => call.kernel.credentials(),
        Some(pid) => call.kernel.credentials_of(call.process_of(pid)?),
    };
    for half in 0..2 {
        let [effective, permitted, inheritable] =
            [of.effective, of.permitted, of.inheritable].map(|set| (set >> (32 * half)) as u32);
        call.memory
            .put(sets.offset(half * Sets::SIZE), &Sets { effective, permitted, inheritable })?;
    }
    Ok(0)
}

pub(super) fn capset(call: &mut Call<'_>, header: Addr, sets: Addr) -> SysResult {
    let Some(pid) = read_header(call, header)? else { return fail(EINVAL) };
    if pid != 0 && call.kernel.find_thread(call.here, pid) != Some(call.thread) {
        return fail(EPERM);
    }
    let (low, high): (Sets, Sets) =
        (call.memory.get(sets)?, call.memory.get(sets.offset(Sets::SIZE))?);
    let join = |low, high| (u64::from(high) << 32 | u64::from(low)) & ((1 << CAPABILITIES) - 1);
    let (effective, permitted) =
        (join(low.effective, high.effective), join(low.permitted, high.permitted));
    let (inheritable, old) = (join(low.inheritable, high.inheritable), call.kernel.credentials());
    let may_inherit = old.bounding & if old.has(CAP_SETPCAP) { u64::MAX } else { old.permitted };
    if permitted & !old.permitted != 0
        || effective & !permitted != 0
        || inheritable & !(old.inheritable | may_inherit) != 0
    {
        return fail(EPERM);
    }
    update(call, |own| {
        (own.effective, own.permitted, own.inheritable) = (effective, permitted, inheritable);
        own.ambient &= permitted & inheritable;
    })
}

/// Handles the options of `prctl` that concern capabilities.
pub(super) fn prctl(call: &mut Call<'_>, option: i32, argument: usize, extra: usize) -> SysResult {
    let own = call.kernel.credentials();
    let number = if option == PR_CAP_AMBIENT { extra } else { argument };
    let bit = if number < CAPABILITIES { 1_u64 << number } else { 0 };
    match (option, argument as i32) {
        (PR_CAPBSET_DROP | PR_SET_SECUREBITS, _) if !own.has(CAP_SETPCAP) => fail(EPERM),
        (PR_SET_SECUREBITS, bits @ (0 | libc::SECBIT_KEEP_CAPS)) => {
            call.resources().keeps_capabilities = bits != 0;
            Ok(0)
        }
        (PR_SET_SECUREBITS, _) => unsupported("securebits other than SECBIT_KEEP_CAPS"),
        _ if bit == 0 => fail(EINVAL),
        (PR_CAPBSET_READ, _) => Ok((own.bounding & bit != 0).into()),
        (PR_CAPBSET_DROP, _) => update(call, |own| own.bounding &= !bit),
        (_, libc::PR_CAP_AMBIENT_CLEAR_ALL) if extra == 0 => update(call, |own| own.ambient = 0),
        (_, libc::PR_CAP_AMBIENT_IS_SET) => Ok((own.ambient & bit != 0).into()),
        (_, libc::PR_CAP_AMBIENT_LOWER) => update(call, |own| own.ambient &= !bit),
        (_, libc::PR_CAP_AMBIENT_RAISE) if own.permitted & own.inheritable & bit == 0 => {
            fail(EPERM)
        }
        (_, libc::PR_CAP_AMBIENT_RAISE) => update(call, |own| own.ambient |= bit),
        _ => fail(EINVAL),
    }
}
