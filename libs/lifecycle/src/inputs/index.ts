// What do the hosts tell the decisions?
export type * from "./admission";
export type * from "./flags";
export type * from "./disk-state";
export * from "./messages";
export type * from "./queries";
export type * from "./running";
export type * from "./starting";
