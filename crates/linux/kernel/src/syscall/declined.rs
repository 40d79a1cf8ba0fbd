//! The decisions for the calls that have no handler, by kind.

use super::Call;
use crate::errno::{SysResult, fail, unsupported};
use libc::{ENOSYS, EOPNOTSUPP, EPERM};

/// Each kind's error, and its calls as pairs of their number on x86-64 and their name. A call
/// without an error is not modeled.
const KINDS: [(Option<i32>, &str); 7] = [
    // These need a capability.
    (
        Some(EPERM),
        "153:vhangup 155:pivot_root 163:acct 164:settimeofday 165:mount 166:umount2 \
         167:swapon 168:swapoff 169:reboot 170:sethostname 171:setdomainname 172:iopl 173:ioperm \
         175:init_module 176:delete_module 246:kexec_load 300:fanotify_init 301:fanotify_mark \
         304:open_by_handle_at 308:setns 313:finit_module 320:kexec_file_load 428:open_tree \
         429:move_mount 430:fsopen 431:fsconfig 432:fsmount 433:fspick 442:mount_setattr",
    ),
    // Hardened hosts and containers reserve these for root.
    (Some(EPERM), "101:ptrace 103:syslog 298:perf_event_open 321:bpf 323:userfaultfd"),
    // No file system can be exported.
    (Some(EOPNOTSUPP), "303:name_to_handle_at"),
    // A kernel can be built without these, so their callers have a fallback.
    (
        Some(ENOSYS),
        "139:sysfs 154:modify_ldt 179:quotactl 248:add_key 249:request_key 250:keyctl \
         256:migrate_pages 279:move_pages 310:process_vm_readv 311:process_vm_writev 312:kcmp \
         329:pkey_mprotect 331:pkey_free 426:io_uring_enter 427:io_uring_register \
         443:quotactl_fd 444:landlock_create_ruleset 445:landlock_add_rule \
         446:landlock_restrict_self 447:memfd_secret 450:set_mempolicy_home_node",
    ),
    // Older kernels lack these.
    (
        Some(ENOSYS),
        "314:sched_setattr 315:sched_getattr 424:pidfd_send_signal 438:pidfd_getfd \
         440:process_madvise 448:process_mrelease 449:futex_waitv 451:cachestat \
         453:map_shadow_stack 454:futex_wake 455:futex_wait 456:futex_requeue 457:statmount \
         458:listmount 459:lsm_get_self_attr 460:lsm_set_self_attr 461:lsm_list_modules 462:mseal \
         463:setxattrat 464:getxattrat 465:listxattrat 466:removexattrat 467:open_tree_attr \
         468:file_getattr 469:file_setattr",
    ),
    // Linux has removed these, or has never implemented them.
    (
        Some(ENOSYS),
        "134:uselib 156:_sysctl 174:create_module 177:get_kernel_syms 178:query_module \
         180:nfsservctl 181:getpmsg 182:putpmsg 183:afs_syscall 184:tuxcall 185:security \
         205:set_thread_area 211:get_thread_area 212:lookup_dcookie 214:epoll_ctl_old \
         215:epoll_wait_old 236:vserver",
    ),
    // Every Linux has these, so an error would make a correct program fail.
    (
        None,
        "69:msgsnd 70:msgrcv 71:msgctl 136:ustat 216:remap_file_pages 219:restart_syscall \
         241:mq_unlink 242:mq_timedsend 243:mq_timedreceive 244:mq_notify 245:mq_getsetattr",
    ),
];

/// Calls from this number on have it on every architecture.
const FIRST_SHARED: i64 = 424;

/// The numbers of the earlier calls on arm64.
const ARM64: &str = "\
    18:lookup_dcookie 39:umount2 40:mount \
    41:pivot_root 42:nfsservctl 58:vhangup 60:quotactl 89:acct 104:kexec_load 105:init_module \
    106:delete_module 116:syslog 117:ptrace 128:restart_syscall 142:reboot 161:sethostname \
    162:setdomainname 170:settimeofday 181:mq_unlink 182:mq_timedsend 183:mq_timedreceive \
    184:mq_notify 185:mq_getsetattr 187:msgctl 188:msgrcv 189:msgsnd 217:add_key 218:request_key \
    219:keyctl 224:swapon 225:swapoff 234:remap_file_pages 238:migrate_pages 239:move_pages \
    241:perf_event_open 262:fanotify_init 263:fanotify_mark 268:setns 270:process_vm_readv \
    271:process_vm_writev 272:kcmp 273:finit_module 274:sched_setattr 275:sched_getattr 280:bpf \
    282:userfaultfd 288:pkey_mprotect 290:pkey_free 294:kexec_file_load";

fn find(number: i64) -> Option<(Option<i32>, &'static str)> {
    let pairs = |calls: &'static str| calls.split(' ').filter_map(|pair| pair.split_once(':'));
    let name_in = |calls| pairs(calls).find(|pair| pair.0.parse() == Ok(number)).map(|pair| pair.1);
    let name = if cfg!(target_arch = "x86_64") || number >= FIRST_SHARED {
        KINDS.iter().find_map(|(_, calls)| name_in(calls))?
    } else {
        name_in(ARM64).filter(|_| cfg!(target_arch = "aarch64"))?
    };
    let (errno, _) = KINDS.iter().find(|(_, calls)| pairs(calls).any(|pair| pair.1 == name))?;
    Some((*errno, name))
}

pub(super) fn name(number: i64) -> String {
    find(number).map_or_else(|| format!("system call {number}"), |(_, name)| name.to_owned())
}

/// Answers a call that is not in the table. The report lists those that fail with `ENOSYS`.
pub(super) fn answer(call: &mut Call<'_>, number: i64) -> SysResult {
    match find(number) {
        Some((Some(ENOSYS), name)) => call.without(name),
        Some((Some(errno), _)) => fail(errno),
        _ => unsupported(""),
    }
}

impl Call<'_> {
    /// Fails as a kernel without a feature would, and notes that for the report.
    pub(super) fn without(&mut self, feature: &'static str) -> SysResult {
        self.kernel.programs.fallbacks.insert(feature);
        fail(ENOSYS)
    }
}
