import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";

import { HttpCaller } from "../../harness/http-caller";
import { freePorts } from "../../harness/ports";
import { Tab } from "./browser";
import { describeWith, Scene } from "./scenario";

jest.setTimeout(180_000);

const KEY = btoa("secret");
const RANGE = JSON.stringify({ key: KEY });
const putOf = (value: string): string => JSON.stringify({ key: KEY, value: btoa(value) });

// Goal: a page of another site can neither read nor write keys. Method: a real browser shows empty pages of
// two local servers, of which `--cors` names one. For DNS rebinding, the browser is told that a foreign name
// has the member's address.
describeWith(["chromium"], "a web page in the browser of somebody who can reach a member", () => {
  const owned = new AsyncDisposableStack();
  const scene = owned.use(new Scene());
  let [stranger, friend, plain, encrypted, metrics] = ["", "", "", "", ""];
  let tab: Tab;

  async function servePage(): Promise<string> {
    const server: Server = createServer((_request, response) => response.end("<!doctype html>"));
    owned.defer(() => server.close().closeAllConnections());
    await once(server.listen(0, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  beforeAll(async () => {
    [stranger, friend] = [await servePage(), await servePage()];
    const [pagePort, metricsPort] = await freePorts(2);
    [encrypted, metrics] = [`https://127.0.0.1:${pagePort}`, `http://127.0.0.1:${metricsPort}`];
    const flags = [
      "--cors",
      friend,
      "--auto-tls",
      "--listen-page-urls",
      encrypted,
      "--listen-metrics-urls",
      metrics,
    ];
    await scene.start({ members: 1, flags });
    plain = `http://${scene.address()}`;
    await scene.put("secret", "hidden");
    tab = owned.use(await Tab.open("--host-resolver-rules=MAP other.example 127.0.0.1", "--no-proxy-server"));
  });
  afterAll(() => owned.disposeAsync());

  /** Returns what the page can read of the response, or "blocked". */
  function fetched(url: string, init: object = {}): Promise<string> {
    return tab.page.evaluate(
      `fetch(${JSON.stringify(url)}, ${JSON.stringify(init)}).then((response) => response.text(), () => "blocked")`,
    );
  }

  async function stored(): Promise<string> {
    const { json } = await new HttpCaller(scene.address()).post("/v3/kv/range", { key: KEY });
    return atob((json as { kvs: [{ value: string }] }).kvs[0].value);
  }

  it("can neither read nor write from another origin", async () => {
    await tab.page.goto(stranger);
    for (const url of [plain, encrypted]) {
      expect(await fetched(`${url}/v3/kv/range`, { method: "POST", body: RANGE })).toBe("blocked");
      for (const more of [{}, { mode: "no-cors" }, { mode: "no-cors", referrerPolicy: "no-referrer" }])
        await fetched(`${url}/v3/kv/put`, { method: "POST", body: putOf("replaced"), ...more });
      const headers = { "Content-Type": "application/grpc-web" };
      expect(await fetched(`${url}/etcdserverpb.KV/Range`, { method: "POST", headers, body: "" })).toBe(
        "blocked",
      );
      const socket = `new WebSocket("${url.replace("http", "ws")}/v3/watch")`;
      expect(
        await tab.page.evaluate(
          `new Promise((done) => Object.assign(${socket}, { onopen: () => done("open"), onerror: () => done("blocked") }))`,
        ),
      ).toBe("blocked");
    }
    for (const url of [plain, encrypted, metrics]) expect(await fetched(`${url}/metrics`)).toBe("blocked");
    expect(await stored()).toBe("hidden");
  });

  it("can neither read nor write when its own name has the member's address", async () => {
    const rebound = (url: string): string => url.replace("127.0.0.1", "other.example");
    await tab.page.goto(`${rebound(metrics)}/version`);
    expect(await fetched("/metrics")).toMatch(/^The host "other.example" of this request is unknown/);
    await tab.page.goto(`${rebound(plain)}/version`);
    for (const response of [
      await fetched("/metrics"),
      await fetched("/v3/kv/range", { method: "POST", body: RANGE }),
      await fetched("/v3/kv/put", { method: "POST", body: putOf("replaced") }),
    ])
      expect(response).toMatch(/^The host "other.example" of this request is unknown/);
    expect(await stored()).toBe("hidden");
  });

  it("can read and write from an origin of --cors", async () => {
    await tab.page.goto(friend);
    const headers = { "Content-Type": "application/json" };
    for (const url of [plain, encrypted]) {
      await fetched(`${url}/v3/kv/put`, { method: "POST", headers, body: putOf(url) });
      expect(await fetched(`${url}/v3/kv/range`, { method: "POST", headers, body: RANGE })).toContain(
        btoa(url),
      );
    }
  });
});
