// Which brokers does a starting member connect to?
export { connectAs, connectAsForced, connectForTakeover, updateOwnBroker } from "./connect";
export * from "./find-cluster";
