// What is the operator told? The decisions return values, and all texts are made here.
export * from "./admission-texts";
export * from "./directory-texts";
export * from "./warnings";
export * from "./recovery-texts";
export * from "./refusals";
export * from "./remedy";
export { retirementText, type UnusableDataReason } from "./unusable-data";
export {
  membersWithDataText,
  describeWait,
  noLeaderText,
  type AdmissionDelay,
  type WaitDescription,
  type WaitReason,
} from "./waits";
