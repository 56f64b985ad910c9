//! Overrides the C library's clock and entropy functions with simulated ones.
//!
//! Timers, timestamps, hash map order and the choices of `select!` all come from these two
//! functions, so the production code needs no test hook for them. Until [`simulate`] is called, the
//! overrides delegate to the real functions.

use super::rng::Rng;
use libc::{c_int, c_uint, c_void, clockid_t, timespec};
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, OnceLock};

/// Simulated milliseconds: a duration, or the time since the run began.
pub type Millis = i64;

/// The wall-clock time at which every run begins, in milliseconds since the Unix epoch.
pub const EPOCH: i64 = 1_767_225_600_000;

static ENTROPY: OnceLock<Mutex<Rng>> = OnceLock::new();
static NOW: AtomicI64 = AtomicI64::new(0);
static SKEW: AtomicI64 = AtomicI64::new(0);

/// Switches the whole process to simulated time and entropy, permanently.
pub fn simulate(seed: u64) {
    assert!(
        ENTROPY.set(Mutex::new(Rng::new(!seed))).is_ok(),
        "a process can simulate only one run"
    );
}

/// Kills the process after this much CPU time. A simulated timeout cannot catch a busy loop, which
/// stops the clock.
pub fn limit_cpu_time(seconds: u64) {
    use rustix::process::{Resource, Rlimit, setrlimit};
    setrlimit(
        Resource::Cpu,
        Rlimit {
            current: Some(seconds),
            maximum: Some(seconds),
        },
    )
    .expect("a lower limit");
}

pub fn now() -> Millis {
    NOW.load(Relaxed)
}

pub fn advance(duration: Millis) {
    NOW.fetch_add(duration, Relaxed);
}

/// Sets the wall-clock skew for the operator that runs next.
pub fn set_skew(skew: Millis) {
    SKEW.store(skew, Relaxed);
}

/// Prints one line of the trace.
pub fn trace(event: impl std::fmt::Display) {
    println!("{:4}.{:03}  {event}", now() / 1000, now() % 1000);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    type Clock = unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int;
    // SAFETY: the C library has a function of this name and type.
    static REAL: LazyLock<Clock> = LazyLock::new(|| unsafe {
        std::mem::transmute::<*mut c_void, Clock>(libc::dlsym(
            libc::RTLD_NEXT,
            c"clock_gettime".as_ptr(),
        ))
    });
    if ENTROPY.get().is_none() {
        // SAFETY: the caller's arguments are passed on unchanged.
        return unsafe { REAL(clock, time) };
    }
    let millis = now()
        + if clock == libc::CLOCK_REALTIME {
            EPOCH + SKEW.load(Relaxed)
        } else {
            0
        };
    // SAFETY: the caller guarantees that `time` points to a writable `timespec`.
    unsafe {
        time.write(timespec {
            tv_sec: millis / 1000,
            tv_nsec: millis % 1000 * 1_000_000,
        })
    };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> isize {
    let Some(rng) = ENTROPY.get() else {
        // SAFETY: the caller's arguments are passed on unchanged.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) } as isize;
    };
    let mut rng = rng.lock().expect("no panic while locked");
    // SAFETY: the caller guarantees that `buffer` has `length` writable bytes.
    (0..length).for_each(|index| unsafe { buffer.add(index).write(rng.next_u64() as u8) });
    length as isize
}
