// Has an operator replaced or removed the directory `member/` since the last start?
export type * from "./data-directory-state";
export * from "./detect-member-dir-change";
