/**
 * The Kubernetes resources that only Kubernetes' controllers may manage. Quorate never overwrites a live
 * object of these resources with an old version. An old version would make a controller repeat its work, or
 * would take a lock away from its holder.
 */
export const ALWAYS_MANAGED = ["jobs", "pods", "leases", "events"];
