// Has an operator replaced or removed the directory `member/` since the last start?
export type * from "./folder-facts";
export * from "./judge-folder";
