package leasekeeper;

/** One version of the secret. It is immutable, so a user name is never paired with another version's password. */
record Credentials(long version, String username, String password, boolean leased) {
    /** Whether the secret has both fields. */
    boolean isComplete() {
        return username != null && password != null;
    }

    @Override
    public String toString() {
        return "version " + version;
    }
}
