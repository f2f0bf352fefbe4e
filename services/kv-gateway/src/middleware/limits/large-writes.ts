/** The calls whose large requests wait for their turn in `LargeRequests`. Others may run for long, and would keep their place. */
export const WRITES: ReadonlySet<string> = new Set(["etcdserverpb.KV/Put", "etcdserverpb.KV/Txn"]);
