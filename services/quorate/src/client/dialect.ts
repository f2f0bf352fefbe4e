/**
 * Which rules a command follows. When the program is invoked as `etcdctl`, it behaves like etcd's tool,
 * because scripts rely on that. When it is invoked as `quorate`, it rejects input that is most likely a
 * mistake, such as an empty key from an unset shell variable.
 */
export type Dialect = "quorate" | "etcdctl";
