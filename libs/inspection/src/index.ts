export * from "./activity";
export * from "./activity-rows";
export * from "./advice";
export * from "./amounts";
export * from "./key-text";
export * from "./overview";
export * from "./problems";
export * from "./usage";
