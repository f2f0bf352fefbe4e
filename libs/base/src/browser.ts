/**
 * The entry point for the web UI's bundle. It replaces `index.ts`, which also exports files that need Node.
 */
export * from "./back-off";
export * from "./bytes";
export * from "./printable";
