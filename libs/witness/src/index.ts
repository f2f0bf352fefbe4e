export { whyAddressIsInvalid, objectAddress, splitObjectAddress } from "./addresses";
export {
  forbiddingEntry,
  NOTE_FORMAT,
  NOTE_INTERVAL_MS,
  readNotes,
  writeNote,
  type ProgressNote,
} from "./notes";
export { openWitnessStore } from "./open-witness-store";
export { contend, testStore, TwoWinnersError, type Contender, type RaceResult } from "./store-test";
export { claimObject, WITNESS_FORMAT, type StoredObject, type WitnessStore } from "./witness-store";
export { WITNESS_REQUEST_MS, WitnessStores } from "./witness-stores";
export { s3Expiries } from "@quorate/backup";
