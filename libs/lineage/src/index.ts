// Which cluster descends from which, and which of two copies of the data is newer?
export * from "./ancestors";
export {
  ancestorOfCopy,
  compareCopies,
  compareLogEnds,
  compareWithCluster,
  passesFork,
  type Copy,
  type Relation,
} from "./compare-copies";
export * from "./lineage";
export * from "./rank-clusters";
export { FIRST_CHANGE_REVISION, findDivergence, type RecentChanges } from "./recent-changes";
