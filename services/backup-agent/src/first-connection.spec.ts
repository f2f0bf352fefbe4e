import { setImmediate as turn } from "node:timers/promises";
import { messageOf, VirtualTime } from "@quorate/base";
import type { Transport } from "@quorate/transport";
import { waitForBroker, type FirstConnectionOptions } from "./first-connection";

const failure = (message: string, code: string, cause?: Error): Error =>
  Object.assign(new Error(message, { cause }), { code });
const MISSING = failure("missing", "broker-access", failure("missing", "ENOENT"));
const INVALID = failure("invalid", "broker-access");
const AWAY = failure("away", "broker-unreachable");
const REFUSED = failure("refused", "broker-refused");
const DENIED = failure("denied", "broker-denied");
const FILE = { brokerCredentials: "backup.nkey" };

/**
 * Each attempt takes a minute, and fails with the next error.
 *
 * @returns The reasons for waiting, then the result.
 */
async function courseOf(
  options: FirstConnectionOptions,
  errors: Error[],
  signal = new AbortController().signal,
): Promise<string[]> {
  const clock = new VirtualTime();
  const course: string[] = [];
  const connect = async (): Promise<Transport> => {
    clock.advance(60_000);
    const error = errors.shift();
    if (error !== undefined) throw error;
    return {} as Transport;
  };
  let result: string | undefined;
  waitForBroker(options, { clock, connect, signal, onWaiting: (reason) => course.push(reason) }).then(
    (transport) => (result = transport === undefined ? "stopped" : "connected"),
    (error: unknown) => (result = `ended: ${messageOf(error)}`),
  );
  for (await turn(); result === undefined; await turn()) clock.advance(1000);
  return [...course, result];
}

describe("the first connection of an agent", () => {
  it("waits while a member writes the secret, starts its broker and replaces the secret", async () => {
    const course = await courseOf(FILE, [MISSING, MISSING, INVALID, AWAY, AWAY, REFUSED, REFUSED]);
    expect(course).toEqual(["missing", "invalid", "away", "refused", "connected"]);
  });

  it.each<[string, FirstConnectionOptions, Error[], string[]]>([
    ["the given time is over", { brokerWaitMs: 90_000 }, [AWAY, AWAY], ["away", "ended: away"]],
    ["the secret stays invalid", FILE, [INVALID, INVALID], ["invalid", "ended: invalid"]],
    ["a login without a file is refused", {}, [REFUSED], ["ended: refused"]],
    ["a permission is missing", FILE, [DENIED], ["ended: denied"]],
  ])("fails if %s", async (_, options, errors, course) => {
    expect(await courseOf(options, errors)).toEqual(course);
  });

  it("is not made after a stop", async () => {
    expect(await courseOf(FILE, [AWAY], AbortSignal.abort())).toEqual(["stopped"]);
  });
});
