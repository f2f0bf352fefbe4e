import { createServer, type AddressInfo, type Server } from "node:net";
import { checkAddresses } from "./addresses";

describe("checkAddresses", () => {
  let server: Server;
  let url: string;

  beforeAll(async () => {
    server = createServer();
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  });

  afterAll(() => server.close());

  async function found(given: string, own?: string) {
    const [finding] = await checkAddresses([{ flag: "--listen", url: given }], own);
    return finding!;
  }

  it("names the process that uses an address", async () => {
    const { state, text } = await found(url);
    expect(state).toBe("error");
    expect(text).toContain(
      process.platform === "linux" ? `is taken by process ${process.pid} (` : "is taken by",
    );
  });

  it("only warns if the member itself runs already", async () => {
    if (process.platform !== "linux") return;
    const { state, text } = await found(url, process.argv0);
    expect([state, text]).toEqual(["warning", expect.stringContaining("this member runs already")]);
  });

  it("accepts a free address, but not that of another machine", async () => {
    expect(await found("http://127.0.0.1:0")).toMatchObject({ state: "ok" });
    expect(await found("http://192.0.2.1:2379")).toMatchObject({ state: "error" }); // reserved for documentation by RFC 5737
  });
});
