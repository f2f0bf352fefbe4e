// What can a member see of other clusters? This is the adapter from broker names, greetings and notices to
// typed observations.
export * from "./at-start";
export { parseClusterIdSuffix, successfulProbes, safeUrlsToDial } from "./server-infos";
export * from "./leaders";
export { advertisedPeerUrls, listedUrls, type PeerObservations, type AddressAnnouncement } from "./peers";
export * from "./restores";
export type { ForeignCluster } from "./foreign-clusters";
export type { Successor } from "./successors";
export { observeVoters } from "./voters";
export * from "./while-running";
