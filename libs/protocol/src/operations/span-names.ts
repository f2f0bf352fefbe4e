/**
 * Returns an operation's span name: `kv.delete-range` for `etcdserverpb.KV/DeleteRange`, and `lease.grant`
 * for `LeaseGrant`.
 */
export function spanNameOf(operation: string): string {
  const [service = "", method = ""] = operation.slice(operation.lastIndexOf(".") + 1).split("/");
  const singularService = service.replace(/s$/, "");
  const action = method.replace(new RegExp(`^${singularService}(?=[A-Z])`), "");
  return `${singularService}.${action.replace(/(?<=[a-z])(?=[A-Z])/g, "-")}`.toLowerCase();
}
