import type { Headers, InboundMessage } from "./transport";

/** Returns the value of a header. Its name may have any case, because clients differ. */
export function headerOf(headers: Headers | undefined, lowerCaseName: string): string | undefined {
  if (headers === undefined) return undefined;
  for (const name in headers) if (name.toLowerCase() === lowerCaseName) return headers[name];
  return undefined;
}

/** The first line of the headers, and the empty line that ends them. */
const FRAME_BYTES = "NATS/1.0\r\n\r\n".length;
/** The colon and space after the name, and the line break after the value. */
const LINE_BYTES = ": \r\n".length;

/** Returns the size of the headers in a NATS message. The broker counts them as part of the message. */
export function encodedHeaderSize(headers: Headers | undefined): number {
  if (headers === undefined) return 0;
  return Object.entries(headers).reduce(
    (bytes, [name, value]) => bytes + Buffer.byteLength(name) + Buffer.byteLength(value) + LINE_BYTES,
    FRAME_BYTES,
  );
}

const TAKES_PARTS_HEADER = "Quorate-Takes-Parts";

/** The header of a request whose sender can reassemble a fragmented response. */
export const TAKES_PARTS: Headers = { [TAKES_PARTS_HEADER]: "true" };

/**
 * Matches the reply subject of a request by {@link TransportCore}: an inbox with an id of 22 characters, `r`,
 * and the number of the request. A service has a tag before its id. Other NATS clients have such an id, or
 * one for each request, in the last two tokens.
 */
const REPLY_OF_TRANSPORT = /\.(?:service-)?[0-9A-Z]{22}\.r\.[0-9a-z]{1,11}$/;

/**
 * True if the sender of a request can reassemble a fragmented response. To any other client, each part would
 * look like a complete response. The client library of 0.4.0 opens watches without the header, so the reply
 * subject of its transport counts too.
 */
export function takesParts({ reply, headers }: Pick<InboundMessage, "reply" | "headers">): boolean {
  return (
    (reply !== undefined && REPLY_OF_TRANSPORT.test(reply)) ||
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
  /** Names the failure for programs, such as "no-space". */
  readonly name?: string | undefined;
  /** The fields of the failure as JSON, if it has any. */
  readonly details?: string | undefined;
}

/**
 * The error for a request for which there is no memory. It has etcd's message, and gRPC's code
 * RESOURCE_EXHAUSTED.
 */
export const NO_MEMORY_ERROR: ServiceError = {
  code: 8,
  message: "etcdserver: too many requests",
  name: "too-many-requests",
};

/** The headers of an error response. The first two are those of NATS's framework for services. */
const ERROR_CODE = "Nats-Service-Error-Code";
const ERROR_TEXT = "Nats-Service-Error";
const OUTCOME = "Quorate-Outcome";
const ERROR_NAME = "Quorate-Error";
const ERROR_DETAILS = "Quorate-Error-Details";

export function serviceErrorHeaders({ code, message, unknownOutcome, name, details }: ServiceError): Headers {
  return {
    [ERROR_CODE]: `${code}`,
    [ERROR_TEXT]: message,
    ...(unknownOutcome && { [OUTCOME]: "unknown" }),
    ...(name && { [ERROR_NAME]: name }),
    ...(details && { [ERROR_DETAILS]: details }),
  };
}

/** Reads the error from the headers of a response. Returns `undefined` for a success. */
export function serviceErrorOf(
  headers: Headers | undefined,
): (ServiceError & { readonly unknownOutcome: boolean }) | undefined {
  const code = headers?.[ERROR_CODE];
  if (code === undefined) return undefined;
  return {
    code: Number(code),
    message: headers![ERROR_TEXT] ?? "",
    unknownOutcome: headers![OUTCOME] === "unknown",
    ...(headers![ERROR_NAME] && { name: headers![ERROR_NAME] }),
    ...(headers![ERROR_DETAILS] && { details: headers![ERROR_DETAILS] }),
  };
}
