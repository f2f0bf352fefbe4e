export * from "./durable-files";
