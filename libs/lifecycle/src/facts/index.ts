// What do the hosts tell the decisions?
export type * from "./admission";
export type * from "./flags";
export type * from "./folder";
export * from "./messages";
export type * from "./questions";
export type * from "./running";
export type * from "./starting";
