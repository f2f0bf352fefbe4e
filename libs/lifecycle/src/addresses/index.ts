// Has a member moved, or is it a clone? Which addresses may it call?
export * from "./moves";
export * from "./peer-urls";
