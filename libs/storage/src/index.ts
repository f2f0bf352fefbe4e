export * from "./anchor";
export { ANCHOR_FORMAT } from "./anchor-slot";
export * from "./errors";
export { replaceFile, replaceFileAsync } from "./fence/durable-files";
export { explainFence, fenceOf, putFence, type DamagedPart, type FenceMark } from "./fence/fence-mark";
export { BOOT_FILE, recoverMember, RecoveryRefusedError } from "./fence/recover-member";
export * from "./key-value-log-storage";
export * from "./key-value-store";
export { LOG_COLUMNS, LOG_FORMAT, type LogColumn } from "./log-rows";
export * from "./log-storage";
export * from "./memory-anchor";
export * from "./memory-disk";
export * from "./memory-key-value-store";
export * from "./memory-log-storage";
export * from "./memory-snapshot-storage";
export * from "./slotted-anchor";
export * from "./snapshot-storage";

// For specs only. They use jest's globals, but not before they are called.
export * from "./anchor.contract";
export * from "./key-value-store.contract";
export * from "./log-storage.contract";
export * from "./snapshot-storage.contract";
