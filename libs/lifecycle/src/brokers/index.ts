// Which brokers does a starting member connect to?
export {
  connectAsMember,
  connectAsForced,
  connectAsPossibleClone,
  connectForTakeover,
  updateOwnBroker,
} from "./connect";
export * from "./find-cluster";
