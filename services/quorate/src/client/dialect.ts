/**
 * Which rules a command follows. Under the name `etcdctl` it behaves like etcd's tool, because scripts rely
 * on that. Under its own name it rejects input that is most likely a mistake, such as a range from an unset
 * variable.
 */
export type Dialect = "quorate" | "etcdctl";
