/** The gateway has refused a request. */
export class RefusedError extends Error {
  constructor(
    message: string,
    readonly code: number,
    /** The name of the failure. Streams send none. */
    private readonly failure: string | null = null,
  ) {
    super(message.replace(/^etcdserver: /, ""));
  }

  get needsLogin(): boolean {
    return (
      this.code === UNAUTHENTICATED ||
      this.failure === "user-name-empty" ||
      this.failure === "auth-revision-old"
    );
  }
}

export const PERMISSION_DENIED = 7;
export const OUT_OF_RANGE = 11;
const UNAUTHENTICATED = 16;
const LOG_OUT_MS = 5000;

/** The login lasts as long as the tab. It is no cookie, so other sites can't make the browser send it. */
export const session = {
  get user(): string | undefined {
    return sessionStorage.getItem("user") ?? undefined;
  },

  /** A login without a leader shows only how the members are doing. */
  get isOnlyForHealth(): boolean {
    return sessionStorage.getItem("token")?.startsWith("health.") === true;
  },

  async logIn(name: string, password: string): Promise<void> {
    forgetLogin();
    // With this in place of a token, a login also works without a leader. The page then shows only the members.
    const response = await post("auth/authenticate", { name, password }, undefined, "health");
    const { token } = (await response.json()) as { token: string };
    sessionStorage.setItem("token", token);
    sessionStorage.setItem("user", name);
  },

  /** Ends the token at the cluster, so that a copy of it is of no use. This tab forgets it even if that fails. */
  async logOut(): Promise<void> {
    const ended = post("auth/logout", {}, AbortSignal.timeout(LOG_OUT_MS));
    forgetLogin();
    await ended;
  },
};

function forgetLogin(): void {
  sessionStorage.removeItem("token");
  sessionStorage.removeItem("user");
}

/** Calls the HTTP/JSON API. @throws {RefusedError} */
export async function call<Answer>(path: string, request: object, signal?: AbortSignal): Promise<Answer> {
  return (await (await post(path, request, signal)).json()) as Answer;
}

/** Calls an operation that answers with a line for each response. @throws {RefusedError} */
export async function* stream<Answer>(
  path: string,
  request: object,
  signal: AbortSignal,
): AsyncGenerator<Answer, void> {
  const reader = (await post(path, request, signal)).body!.pipeThrough(new TextDecoderStream()).getReader();
  try {
    let begun = "";
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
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

async function post(
  path: string,
  request: object,
  signal: AbortSignal | undefined,
  token = sessionStorage.getItem("token"),
): Promise<Response> {
  // The path is relative, so the page also works below a prefix of a proxy.
  const response = await fetch(`v3/${path}`, {
    method: "POST",
    body: JSON.stringify(request),
    headers: token === null ? {} : { Authorization: token },
    signal: signal ?? null,
  });
  if (response.ok) return response;
  const isJson = response.headers.get("Content-Type")?.includes("json") === true;
  throw isJson
    ? refusalIn(await response.text(), response.headers.get("Quorate-Error"))
    : new Error(`HTTP status ${response.status}`);
}

interface Status {
  readonly message: string;
  readonly code: number;
}

/** Streams wrap their status in `error`. */
function refusalIn(json: string, failure: string | null = null): RefusedError {
  const body = JSON.parse(json) as Status & { readonly error?: string | Status };
  const { message, code } = typeof body.error === "object" ? body.error : body;
  return new RefusedError(message, code, failure);
}
