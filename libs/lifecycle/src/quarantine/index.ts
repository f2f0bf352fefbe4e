// When may a member move its data away? Only here is a log with votes given up.
export { describeExtraWrites } from "./extra-writes";
export * from "./heal";
export * from "./replaced";
