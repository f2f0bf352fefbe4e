// What happens when a cluster meets the one that a recovery has put in its place? `verdicts.ts` has the rule.
export * from "./as-predecessor";
export * from "./as-successor";
export * from "./at-start";
export type * from "./reaction";
