// What does `quorate recover` do next: ask, refuse, ask for a confirmation, or order a recovery?
export type * from "./input";
export {
  createInPlaceIntent,
  createKeepIntent,
  replacedCopies,
  recoveredMemberUrls,
  votersToRegain,
} from "./intents";
export { planRecovery } from "./plan-recovery";
export type * from "./plans";
export type * from "./steps";
export { evaluateWitness, provesLoss, type WitnessFinding } from "./witness-finding";
export { isFullyRead, mayBeAlive, findNewNote, type WitnessReading } from "./witness-reading";
