/** An HTTP response. */
export interface HttpResponse {
  readonly status: number;
  readonly text: string;
  /** The parsed `text`, or `undefined` if it isn't JSON. */
  readonly json: unknown;
  readonly headers: Headers;
}

/**
 * Sends HTTP/1 requests to the etcd API, like curl and clients of etcd's JSON gateway. Reuses its
 * connections.
 */
export class HttpCaller {
  /** @param address host:port */
  constructor(private readonly address: string) {}

  /** @param body JSON text, or a value to convert to it. */
  post(path: string, body: unknown, headers: Readonly<Record<string, string>> = {}): Promise<HttpResponse> {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    return this.#fetch(path, { method: "POST", body: text, headers });
  }

  request(method: string, path: string): Promise<HttpResponse> {
    return this.#fetch(path, { method });
  }

  get(path: string): Promise<HttpResponse> {
    return this.request("GET", path);
  }

  async #fetch(path: string, init: RequestInit): Promise<HttpResponse> {
    const response = await fetch(`http://${this.address}${path}`, init);
    const text = await response.text();
    return { status: response.status, text, json: tryParseJson(text), headers: response.headers };
  }
}

function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
