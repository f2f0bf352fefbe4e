import { GossipFilter } from "./gossip-filter";

const OWN = 'INFO {"server_id":"A","ip":"nats-route://a:1/"}\r\n';
const THIRD = 'INFO {"server_id":"B","ip":"nats-route://b:1/"}\r\n';
const PAYLOAD = `x\r\n${THIRD}`;

/** What the filter passes on if it gets `text` in parts of this size. */
function passed(text: string, partBytes: number, heard: string[] = []): string {
  const filter = new GossipFilter((address) => heard.push(address));
  const bytes = Buffer.from(text);
  for (let at = 0; at < bytes.length; at += partBytes) filter.write(bytes.subarray(at, at + partBytes));
  return String(filter.read(filter.readableLength) ?? "");
}

describe("GossipFilter", () => {
  it("leaves out news about third brokers, and nothing else", () => {
    const message = `RMSG $G subject ${PAYLOAD.length}\r\n${PAYLOAD}\r\n`;
    const withHeaders = `HMSG $G subject | reply queue 4 ${PAYLOAD.length}\r\n${PAYLOAD}\r\n`;
    const kept = [
      `${OWN}PING\r\nRS+ $G subject\r\n`,
      message,
      `${withHeaders}RMSG $G empty 0\r\n\r\n`,
      `${OWN}PONG\r\n`,
    ];
    for (const partBytes of [1, 2, 7, 64, 10_000])
      expect(passed(kept.join(THIRD), partBytes)).toBe(kept.join(""));
  });

  it("reports the addresses of third brokers", () => {
    const heard: string[] = [];
    passed(`${OWN}${THIRD}PING\r\n`, 10, heard);
    expect(heard).toEqual(["b:1"]);
  });

  it.each([
    ["a line without an end", Buffer.alloc(2 * 1024 * 1024, "x")],
    ["an INFO that is no JSON", Buffer.from("INFO {x}\r\n")],
  ])("ends the connection for %s", async (_what, bytes) => {
    const filter = new GossipFilter(() => undefined);
    const failed = new Promise((resolve) => filter.once("error", resolve));
    filter.write(bytes);
    expect(await failed).toBeInstanceOf(Error);
  });
});
