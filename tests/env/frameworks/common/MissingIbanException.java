package dev.redrive.test;

/** The applications' bug. Like many real exceptions, it has payload data in its message. */
final class MissingIbanException extends RuntimeException {
    private static final long serialVersionUID = 1;

    MissingIbanException(String customer) {
        super("no IBAN for " + customer);
    }
}
