export * from "./durable-files";
export * from "./small-files";
