/** What the web UI's bundle gets in place of `index.ts`, whose other files need Node. */
export * from "./back-off";
export * from "./bytes";
export * from "./printable";
