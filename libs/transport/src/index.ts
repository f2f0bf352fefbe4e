export * from "./broker-link";
export { DirectConnections } from "./direct/direct-connections";
export type { DirectLinkOptions } from "./direct/direct-link";
export { verifyProof, createProof } from "./direct/handshake";
export type * from "./direct/peer-channels";
export * from "./errors";
export * from "./core/fragment";
export {
  headerOf,
  NO_MEMORY_ERROR,
  serviceErrorHeaders,
  serviceErrorOf,
  TAKES_PARTS,
  takesParts,
} from "./headers";
export * from "./instances/instance-choice";
export { groupSubjectOf, newProbe } from "./core/instance-subjects";
export * from "./process-exchange";
export * from "./core/reassembler";
export * from "./send-payload";
export * from "./subject";
export * from "./transport";
export * from "./core/transport-core";
export { isWildcardAddress, TcpChannels, type TcpChannelsOptions } from "./tcp/tcp-channels";
export { TransferWindow } from "./transfer-window";
