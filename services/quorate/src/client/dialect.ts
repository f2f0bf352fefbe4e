/**
 * Whose rules a command follows. Under the name `etcdctl` it does what etcd's tool does, because scripts rely on that. Under its own name it
 * refuses input that most likely means something else, such as a range from an unset variable.
 */
export type Dialect = "quorate" | "etcdctl";
