/**
 * The resources whose live objects are always left to Kubernetes' controllers. Writing an old version back
 * would repeat work, or take a lock from its holder.
 */
export const ALWAYS_MANAGED = ["jobs", "pods", "leases", "events"];
