/**
 * The resources whose live objects are always left to Kubernetes' controllers, and are never overwritten with
 * an old version. An old version would make a controller repeat its work, or would take a lock away from its
 * holder.
 */
export const ALWAYS_MANAGED = ["jobs", "pods", "leases", "events"];
