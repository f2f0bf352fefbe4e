/**
 * Returns an operation's span name: `kv.delete-range` for `etcdserverpb.KV/DeleteRange`, and `lease.grant`
 * for `LeaseGrant`.
 */
export function spanNameOf(operation: string): string {
  const [service = "", method = ""] = operation.slice(operation.lastIndexOf(".") + 1).split("/");
  const group = service.replace(/s$/, "");
  const action = method.replace(new RegExp(`^${group}(?=[A-Z])`), "");
  return `${group}.${action.replace(/(?<=[a-z])(?=[A-Z])/g, "-")}`.toLowerCase();
}
