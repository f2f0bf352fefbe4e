import { ObservableValue } from "../observable-value";

// The status codes of gRPC.
const INVALID_ARGUMENT = 3;
const PERMISSION_DENIED = 7;
export const OUT_OF_RANGE = 11;
const UNAUTHENTICATED = 16;
const UNKNOWN_CODE = 2;
/** Maps the names of gRPC codes to their numbers. The `cancel_reason` of a watch has only the name. */
const GRPC_CODES_BY_NAME: Readonly<Record<string, number>> = {
  InvalidArgument: INVALID_ARGUMENT,
  PermissionDenied: PERMISSION_DENIED,
  Unauthenticated: UNAUTHENTICATED,
};

const LOGOUT_TIMEOUT_MS = 5000;
/**
 * The timeout of an HTTP request to the gateway. The gateway's own timeouts are much shorter, so this timeout
 * expires only if the gateway hangs.
 */
const REQUEST_TIMEOUT_MS = 30_000;

/** The gateway has responded with an error. */
export class RefusedError extends Error {
  constructor(
    message: string,
    /** The gRPC status code. */
    readonly code: number,
    /** True if a write may have been applied despite the error, or may still be. */
    readonly isOutcomeUnknown = false,
  ) {
    super(message.replace(/^(?:etcdserver|quorate): /, ""));
  }

  /** Creates the error from the `cancel_reason` of a watch response. */
  static fromCancelReason(reason: string): RefusedError {
    const [, name = "", message = reason] = /^rpc error: code = (\w+) desc = (.*)$/s.exec(reason) ?? [];
    return new RefusedError(message, GRPC_CODES_BY_NAME[name] ?? UNKNOWN_CODE);
  }

  get needsLogin(): boolean {
    return (
      this.code === UNAUTHENTICATED ||
      (this.code === INVALID_ARGUMENT &&
        /^(?:user name is empty|revision of auth store is old)$/.test(this.message))
    );
  }

  /** True if the same request would be refused again. */
  get isPermanent(): boolean {
    return [INVALID_ARGUMENT, PERMISSION_DENIED, UNAUTHENTICATED].includes(this.code);
  }
}

/** No response has arrived from the gateway. The gateway may or may not have received the request. */
export class NoResponseError extends Error {
  constructor(detail = "doesn't answer") {
    super(`${location.host} ${detail}`);
  }
}

export interface CallOptions {
  readonly signal?: AbortSignal;
  /** Aborts the request when its time is up. Default: 30 s from now. */
  readonly deadline?: AbortSignal;
  /**
   * If true, the request is rejected at once while the cluster has no leader, and a streaming response ends
   * when the leader is lost.
   */
  readonly needsLeader?: boolean;
  /** The auth token to send. Default: the token of the current login session. */
  readonly token?: string;
}

/**
 * The user's login session. The auth token is kept in `sessionStorage`, and so lasts as long as the browser
 * tab. The token is not a cookie, so other sites can't make the browser send it.
 */
export const session = {
  /**
   * Becomes true when a request is rejected for lack of a valid token, and stays true until the next login.
   */
  needsLogin: new ObservableValue(false),

  get user(): string | undefined {
    return sessionStorage.getItem("user") ?? undefined;
  },

  /**
   * True if the user logged in while the cluster had no leader. The token of such a login only allows reading
   * the members' health.
   */
  get isHealthOnly(): boolean {
    return sessionStorage.getItem("token")?.startsWith("health.") === true;
  },

  async logIn(name: string, password: string): Promise<void> {
    // Sending the word "health" as the token asks for a login that works even without a leader. After such a
    // login, the web UI shows only the members' health.
    const { token } = await call<{ token: string }>(
      "auth/authenticate",
      { name, password },
      { token: "health" },
    );
    const previousUser = this.user;
    sessionStorage.setItem("token", token);
    sessionStorage.setItem("user", name);
    // If another user was logged in before, reloading the page drops the data that was loaded for that user.
    if (previousUser !== undefined && previousUser !== name) location.reload();
    else this.needsLogin.set(false);
  },

  /**
   * Revokes the token in the cluster, so that a stolen copy is useless. This tab forgets the token even if
   * that fails.
   */
  async logOut(): Promise<void> {
    const revocation = call("auth/logout", {}, { deadline: AbortSignal.timeout(LOGOUT_TIMEOUT_MS) });
    sessionStorage.removeItem("token");
    sessionStorage.removeItem("user");
    await revocation;
  },
};

/**
 * Calls the HTTP/JSON API.
 *
 * @throws {RefusedError | NoResponseError}
 */
export async function call<Result>(
  path: string,
  request: object,
  options: CallOptions = {},
): Promise<Result> {
  const { signal, deadline = AbortSignal.timeout(REQUEST_TIMEOUT_MS) } = options;
  const combinedSignal = AbortSignal.any([deadline, ...(signal ? [signal] : [])]);
  const response = await post(path, request, { ...options, signal: combinedSignal });
  return (await mapNetworkError(response.json())) as Result;
}

/**
 * Calls a streaming operation, whose body has one line of JSON for each response.
 *
 * @throws {RefusedError | NoResponseError}
 */
export async function* stream<Result>(
  path: string,
  request: object,
  options: CallOptions,
): AsyncGenerator<Result, void> {
  const reader = (await post(path, request, options)).body!.pipeThrough(new TextDecoderStream()).getReader();
  try {
    let partialLine = "";
    for (
      let chunk = await mapNetworkError(reader.read());
      !chunk.done;
      chunk = await mapNetworkError(reader.read())
    ) {
      const lines = chunk.value.split("\n");
      lines[0] = partialLine + lines[0]!;
      partialLine = lines.pop()!;
      for (const line of lines) {
        const { result } = JSON.parse(line) as { result?: Result };
        if (result === undefined) throw parseRefusal(line);
        yield result;
      }
    }
  } finally {
    // Frees the connection, because a browser opens at most six connections to a host. `cancel` rejects if
    // the stream has already failed, which is ignored.
    reader.cancel().catch(() => undefined);
  }
}

/**
 * Fetches a static file, such as a script, that the gateway serves for the web UI.
 *
 * @throws {NoResponseError}
 */
export async function readText(path: string, signal: AbortSignal): Promise<string> {
  const combinedSignal = AbortSignal.any([AbortSignal.timeout(REQUEST_TIMEOUT_MS), signal]);
  const response = await mapNetworkError(fetch(path, { signal: combinedSignal }));
  if (!response.ok) throw new NoResponseError(`answers with HTTP status ${response.status}`);
  return mapNetworkError(response.text());
}

async function post(path: string, request: object, options: CallOptions): Promise<Response> {
  const { signal = null, needsLeader, token = sessionStorage.getItem("token") } = options;
  // The path is relative, so that the web UI also works under a proxy's path prefix.
  const response = await mapNetworkError(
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
  if (!isJson) throw new NoResponseError(`answers with HTTP status ${response.status}`);
  const refusal = parseRefusal(
    await mapNetworkError(response.text()),
    response.headers.get("Quorate-Outcome") === "unknown",
  );
  // A health-only token (from a login without a leader) is rejected for nearly all requests, even while it is
  // valid. So only a rejected overview request proves that such a token has expired.
  const provesTokenExpired = !session.isHealthOnly || path === "inspection/overview";
  if (refusal.needsLogin && provesTokenExpired && token === sessionStorage.getItem("token"))
    session.needsLogin.set(true);
  throw refusal;
}

/**
 * Converts network errors to a `NoResponseError`. Each browser has its own message for a broken connection,
 * and none of them names the host.
 */
function mapNetworkError<T>(networkOperation: Promise<T>): Promise<T> {
  return networkOperation.catch(() => Promise.reject(new NoResponseError()));
}

interface GrpcStatusJson {
  readonly message?: string;
  readonly code?: number;
}

/** Parses the body of an error response. Streams wrap their status in the field `error`. */
function parseRefusal(json: string, isOutcomeUnknown = false): RefusedError {
  const body = JSON.parse(json) as GrpcStatusJson & { readonly error?: string | GrpcStatusJson };
  const { message, code } = typeof body.error === "object" ? body.error : body;
  if (message === undefined || code === undefined)
    throw new NoResponseError("answers with an error of a proxy");
  return new RefusedError(message, code, isOutcomeUnknown);
}
