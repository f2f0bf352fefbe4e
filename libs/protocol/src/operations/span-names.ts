/**
 * Returns an operation's span name: `kv.delete-range` for `etcdserverpb.KV/DeleteRange`, and `lease.grant`
 * for `LeaseGrant`.
 */
export function spanNameOf(operation: string): string {
  const [service = "", method = ""] = operation.slice(operation.lastIndexOf(".") + 1).split("/");
  const singularService = service.replace(/s$/, "");
  const methodWithoutService = method.replace(new RegExp(`^${singularService}(?=[A-Z])`), "");
  return `${singularService}.${methodWithoutService.replace(/(?<=[a-z])(?=[A-Z])/g, "-")}`.toLowerCase();
}
