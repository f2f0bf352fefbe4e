import type { Headers, InboundMessage } from "./transport";

/**
 * Returns the value of a header. The name is matched case-insensitively, because clients capitalize names
 * differently.
 */
export function headerOf(headers: Headers | undefined, lowerCaseName: string): string | undefined {
  if (headers === undefined) return undefined;
  for (const name in headers) if (name.toLowerCase() === lowerCaseName) return headers[name];
  return undefined;
}

/** The fixed size of a NATS header block: its first line, and the empty line that ends it. */
const HEADER_BLOCK_OVERHEAD_BYTES = "NATS/1.0\r\n\r\n".length;
/**
 * The fixed size of each header line: the colon and space after the name, and the line break after the value.
 */
const HEADER_LINE_OVERHEAD_BYTES = ": \r\n".length;

/** Returns the size of the headers in a NATS message. The broker counts them as part of the message. */
export function encodedHeaderSize(headers: Headers | undefined): number {
  if (headers === undefined) return 0;
  return Object.entries(headers).reduce(
    (bytes, [name, value]) =>
      bytes + Buffer.byteLength(name) + Buffer.byteLength(value) + HEADER_LINE_OVERHEAD_BYTES,
    HEADER_BLOCK_OVERHEAD_BYTES,
  );
}

/**
 * The name of the header by which a request's sender declares that it can reassemble a fragmented response.
 */
const TAKES_PARTS_HEADER = "Quorate-Takes-Parts";

/** The header of a request whose sender can reassemble a fragmented response. */
export const TAKES_PARTS: Headers = { [TAKES_PARTS_HEADER]: "true" };

/**
 * Matches the reply subjects that {@link TransportCore} generates. They end with an inbox id of 22
 * characters, the token `r`, and the request's number. A service's inbox id has the prefix `service-`. The
 * reply subjects of other NATS clients don't match, because there the random id is one of the last two
 * tokens.
 */
const TRANSPORT_CORE_REPLY_SUBJECT = /\.(?:service-)?[0-9A-Z]{22}\.r\.[0-9a-z]{1,11}$/;

/**
 * True if the sender of a request can reassemble a fragmented response. To any other client, each part would
 * look like a complete response. A sender declares this ability in a header. Version 0.4.0 of Quorate's
 * client library opens watches without that header, so it is recognized by the form of its reply subject.
 */
export function takesParts({ reply, headers }: Pick<InboundMessage, "reply" | "headers">): boolean {
  return (
    (reply !== undefined && TRANSPORT_CORE_REPLY_SUBJECT.test(reply)) ||
    headerOf(headers, TAKES_PARTS_HEADER.toLowerCase()) === "true"
  );
}

/** The failure of a request to a service. */
export interface ServiceError {
  /** A status code of gRPC. */
  readonly code: number;
  readonly message: string;
  /** True for a write that may have taken effect despite the error. */
  readonly unknownOutcome?: boolean;
  /** A machine-readable name of the failure, such as "no-space". */
  readonly name?: string | undefined;
  /** The fields of the failure as JSON, if it has any. */
  readonly details?: string | undefined;
}

/**
 * The error for a request that is refused for lack of memory. It has etcd's message, and gRPC's code
 * RESOURCE_EXHAUSTED.
 */
export const NO_MEMORY_ERROR: ServiceError = {
  code: 8,
  message: "etcdserver: too many requests",
  name: "too-many-requests",
};

/** The names of the headers of an error response. The code and text headers are standard in NATS services. */
const ERROR_CODE_HEADER = "Nats-Service-Error-Code";
const ERROR_TEXT_HEADER = "Nats-Service-Error";
const OUTCOME_HEADER = "Quorate-Outcome";
const ERROR_NAME_HEADER = "Quorate-Error";
const ERROR_DETAILS_HEADER = "Quorate-Error-Details";

export function serviceErrorHeaders({ code, message, unknownOutcome, name, details }: ServiceError): Headers {
  return {
    [ERROR_CODE_HEADER]: `${code}`,
    [ERROR_TEXT_HEADER]: message,
    ...(unknownOutcome && { [OUTCOME_HEADER]: "unknown" }),
    ...(name && { [ERROR_NAME_HEADER]: name }),
    ...(details && { [ERROR_DETAILS_HEADER]: details }),
  };
}

/** Reads the error from the headers of a response. Returns `undefined` for a success. */
export function serviceErrorOf(
  headers: Headers | undefined,
): (ServiceError & { readonly unknownOutcome: boolean }) | undefined {
  const code = headers?.[ERROR_CODE_HEADER];
  if (code === undefined) return undefined;
  return {
    code: Number(code),
    message: headers![ERROR_TEXT_HEADER] ?? "",
    unknownOutcome: headers![OUTCOME_HEADER] === "unknown",
    ...(headers![ERROR_NAME_HEADER] && { name: headers![ERROR_NAME_HEADER] }),
    ...(headers![ERROR_DETAILS_HEADER] && { details: headers![ERROR_DETAILS_HEADER] }),
  };
}
