// Which brokers does a starting member connect to?
export { connectAs, connectAsForced, connectAsPossibleClone, connectForTakeover, updateOwnBroker } from "./connect";
export * from "./find-cluster";
