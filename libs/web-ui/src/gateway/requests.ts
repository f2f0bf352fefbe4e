import { Observed } from "../observed";

// The status codes of gRPC.
const INVALID_ARGUMENT = 3;
const PERMISSION_DENIED = 7;
export const OUT_OF_RANGE = 11;
const UNAUTHENTICATED = 16;
const UNKNOWN = 2;
/** A cancelled watch has only the name of its code. */
const CODES_BY_NAME: Readonly<Record<string, number>> = {
  InvalidArgument: INVALID_ARGUMENT,
  PermissionDenied: PERMISSION_DENIED,
  Unauthenticated: UNAUTHENTICATED,
};

const LOG_OUT_MS = 5000;
/** A gateway gives a request up much sooner, so only one that hangs takes this long. */
const ANSWER_MS = 30_000;

/** The gateway has answered with a failure. */
export class RefusedError extends Error {
  constructor(
    message: string,
    readonly code: number,
    /** True if a write may have been applied all the same, or may still be. */
    readonly isOutcomeUnknown = false,
  ) {
    super(message.replace(/^(?:etcdserver|quorate): /, ""));
  }

  /** Reads the `cancel_reason` of a watch. */
  static ofReason(reason: string): RefusedError {
    const [, name = "", message = reason] = /^rpc error: code = (\w+) desc = (.*)$/s.exec(reason) ?? [];
    return new RefusedError(message, CODES_BY_NAME[name] ?? UNKNOWN);
  }

  get needsLogin(): boolean {
    return (
      this.code === UNAUTHENTICATED ||
      (this.code === INVALID_ARGUMENT &&
        /^(?:user name is empty|revision of auth store is old)$/.test(this.message))
    );
  }

  /** True if the same request would be refused again. */
  get isFinal(): boolean {
    return [INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED].includes(this.code);
  }
}

/** No response of the gateway has arrived, so it may or may not have got the request. */
export class NoAnswerError extends Error {
  constructor(detail = "doesn't answer") {
    super(`${location.host} ${detail}`);
  }
}

export interface CallOptions {
  readonly signal?: AbortSignal;
  /** Default: 30 s from now. */
  readonly deadline?: AbortSignal;
  /** Without a leader, the request is refused at once, and a stream ends. */
  readonly needsLeader?: boolean;
  /** Default: that of the session. */
  readonly token?: string;
}

/** The login lasts as long as the tab. It is no cookie, so other sites can't make the browser send it. */
export const session = {
  /** True from a refusal for lack of a valid token until the next login. */
  needsLogin: new Observed(false),

  get user(): string | undefined {
    return sessionStorage.getItem("user") ?? undefined;
  },

  /** A login without a leader shows only how the members are doing. */
  get isOnlyForHealth(): boolean {
    return sessionStorage.getItem("token")?.startsWith("health.") === true;
  },

  async logIn(name: string, password: string): Promise<void> {
    // With this in place of a token, a login also works without a leader. The page then shows only the members.
    const { token } = await call<{ token: string }>(
      "auth/authenticate",
      { name, password },
      { token: "health" },
    );
    const former = this.user;
    sessionStorage.setItem("token", token);
    sessionStorage.setItem("user", name);
    // The page still holds what the former user has seen.
    if (former !== undefined && former !== name) location.reload();
    else this.needsLogin.set(false);
  },

  /** Ends the token at the cluster, so that a copy of it is of no use. This tab forgets it even if that fails. */
  async logOut(): Promise<void> {
    const ended = call("auth/logout", {}, { deadline: AbortSignal.timeout(LOG_OUT_MS) });
    sessionStorage.removeItem("token");
    sessionStorage.removeItem("user");
    await ended;
  },
};

/** Calls the HTTP/JSON API. @throws {RefusedError | NoAnswerError} */
export async function call<Answer>(
  path: string,
  request: object,
  options: CallOptions = {},
): Promise<Answer> {
  const { signal, deadline = AbortSignal.timeout(ANSWER_MS) } = options;
  const limited = AbortSignal.any([deadline, ...(signal ? [signal] : [])]);
  const response = await post(path, request, { ...options, signal: limited });
  return (await answered(response.json())) as Answer;
}

/** Calls an operation that answers with a line for each response. @throws {RefusedError | NoAnswerError} */
export async function* stream<Answer>(
  path: string,
  request: object,
  options: CallOptions,
): AsyncGenerator<Answer, void> {
  const reader = (await post(path, request, options)).body!.pipeThrough(new TextDecoderStream()).getReader();
  try {
    let begun = "";
    for (let chunk = await answered(reader.read()); !chunk.done; chunk = await answered(reader.read())) {
      const lines = chunk.value.split("\n");
      lines[0] = begun + lines[0]!;
      begun = lines.pop()!;
      for (const line of lines) {
        const { result } = JSON.parse(line) as { result?: Answer };
        if (result === undefined) throw refusalIn(line);
        yield result;
      }
    }
  } finally {
    // A browser opens only six connections to a host. Cancelling fails if the stream has failed already.
    reader.cancel().catch(() => undefined);
  }
}

/** Reads a file that the gateway serves beside the page. @throws {NoAnswerError} */
export async function readText(path: string, signal: AbortSignal): Promise<string> {
  const limited = AbortSignal.any([AbortSignal.timeout(ANSWER_MS), signal]);
  const response = await answered(fetch(path, { signal: limited }));
  if (!response.ok) throw new NoAnswerError(`answers with HTTP status ${response.status}`);
  return answered(response.text());
}

async function post(path: string, request: object, options: CallOptions): Promise<Response> {
  const { signal = null, needsLeader, token = sessionStorage.getItem("token") } = options;
  // The path is relative, so the page also works below a prefix of a proxy.
  const response = await answered(
    fetch(`v3/${path}`, {
      method: "POST",
      body: JSON.stringify(request),
      headers: {
        ...(token !== null && { Authorization: token }),
        ...(needsLeader === true && { "Grpc-Metadata-Hasleader": "true" }),
      },
      signal,
    }),
  );
  if (response.ok) return response;
  const isJson = response.headers.get("Content-Type")?.includes("json") === true;
  if (!isJson) throw new NoAnswerError(`answers with HTTP status ${response.status}`);
  const refusal = refusalIn(
    await answered(response.text()),
    response.headers.get("Quorate-Outcome") === "unknown",
  );
  // A login without a leader is refused nearly everywhere, and is valid all the same.
  const provesExpiry = !session.isOnlyForHealth || path === "inspection/overview";
  if (refusal.needsLogin && provesExpiry && token === sessionStorage.getItem("token"))
    session.needsLogin.set(true);
  throw refusal;
}

/** Each browser has its own words for a broken connection, and none of them names the host. */
function answered<T>(step: Promise<T>): Promise<T> {
  return step.catch(() => Promise.reject(new NoAnswerError()));
}

interface Status {
  readonly message?: string;
  readonly code?: number;
}

/** Streams wrap their status in `error`. */
function refusalIn(json: string, isOutcomeUnknown = false): RefusedError {
  const body = JSON.parse(json) as Status & { readonly error?: string | Status };
  const { message, code } = typeof body.error === "object" ? body.error : body;
  if (message === undefined || code === undefined)
    throw new NoAnswerError("answers with an error of a proxy");
  return new RefusedError(message, code, isOutcomeUnknown);
}
