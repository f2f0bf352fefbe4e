// The published package has its code and its types once, in files made from this one. Its two entry points only pass on their names.
// With a bundle for each entry point, every class would exist twice, and `instanceof` would fail between them.
export * from "./index";
export * from "./internal";
