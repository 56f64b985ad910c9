//! Simulated clocks and entropy, in place of those of the C library.
//!
//! Timers, timestamps, the order of hash maps and the choices of `select!` all come from these two functions, so that the
//! product needs no seam for any of them. Until [`simulate`] is called they hand on to the real ones.

use super::rng::Dice;
use libc::{c_int, c_uint, c_void, clockid_t, timespec};
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, OnceLock};

/// Simulated, since the history began.
pub type Millis = i64;

/// The time of day at which every history begins, in milliseconds since 1970.
pub const EPOCH: i64 = 1_767_225_600_000;

static ENTROPY: OnceLock<Mutex<Dice>> = OnceLock::new();
static NOW: AtomicI64 = AtomicI64::new(0);
static SKEW: AtomicI64 = AtomicI64::new(0);

/// For the whole process, and for good.
pub fn simulate(seed: u64) {
    assert!(ENTROPY.set(Mutex::new(Dice::new(!seed))).is_ok(), "one history in a process");
}

/// Ends the process after so much processor time: code that spins holds simulated time still.
pub fn limit_processor(seconds: u64) {
    use rustix::process::{Resource, Rlimit, setrlimit};
    setrlimit(Resource::Cpu, Rlimit { current: Some(seconds), maximum: Some(seconds) }).expect("a lower limit");
}

pub fn now() -> Millis {
    NOW.load(Relaxed)
}

pub fn advance(by: Millis) {
    NOW.fetch_add(by, Relaxed);
}

/// By how much the time of day is wrong for whoever runs next.
pub fn set_skew(skew: Millis) {
    SKEW.store(skew, Relaxed);
}

/// One line of the story.
pub fn tell(what: impl std::fmt::Display) {
    println!("{:4}.{:03}  {what}", now() / 1000, now() % 1000);
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    type Clock = unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int;
    // SAFETY: the C library has a function of this name and type.
    static REAL: LazyLock<Clock> = LazyLock::new(|| unsafe {
        std::mem::transmute::<*mut c_void, Clock>(libc::dlsym(libc::RTLD_NEXT, c"clock_gettime".as_ptr()))
    });
    if ENTROPY.get().is_none() {
        // SAFETY: the caller's own arguments.
        return unsafe { REAL(clock, time) };
    }
    let millis = now() + if clock == libc::CLOCK_REALTIME { EPOCH + SKEW.load(Relaxed) } else { 0 };
    // SAFETY: the caller gives room for one.
    unsafe { time.write(timespec { tv_sec: millis / 1000, tv_nsec: millis % 1000 * 1_000_000 }) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> isize {
    let Some(dice) = ENTROPY.get() else {
        // SAFETY: the caller's own arguments.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) } as isize;
    };
    let mut dice = dice.lock().expect("no panic while locked");
    // SAFETY: the caller gives room for `length` bytes.
    (0..length).for_each(|index| unsafe { buffer.add(index).write(dice.bits() as u8) });
    length as isize
}
