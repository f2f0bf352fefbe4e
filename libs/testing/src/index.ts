export { freePort } from "@quorate/programs";
export { boundaryValues } from "./boundary-values";
export { freeze } from "./freeze";
export {
  parseCommand,
  replayTranscript,
  runTranscript,
  listTranscripts,
  TranscriptError,
  type TranscriptCommand,
  type TranscriptFile,
  type TranscriptRunner,
} from "./transcript";
export * from "./nats-server";
export type { ExportedLog, ExportedMetric, ExportedSpan } from "./otlp-messages";
export { TraceCollector } from "./trace-collector";
export { testCertificate, testKey, type TestCertificateName } from "./test-certificates";
export { retainedBufferBytes, exhaustBufferPool } from "./retained-bytes";
