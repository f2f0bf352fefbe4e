// What does a member remember between two starts?
export * from "./addresses";
export * from "./changes";
export * from "./check-record";
export type * from "./identity";
export * from "./member-record";
export { admittedIdOf, hasRequestedId } from "./membership";
export type { RecoveryIntent } from "./recovery";
export type { ExtraWrites, Retired, RetirementCause } from "./retirement";
export type { OtherSide, Side } from "./split-brain";
