import { synchronousCheck } from "@quorate/http-server";
import { ServiceManagerNotifier } from "./service-manager-notifier";

describe("ServiceManagerNotifier", () => {
  const sent: string[] = [];
  const notices = (watchdogMs: number): ServiceManagerNotifier =>
    new ServiceManagerNotifier((message) => sent.push(message), watchdogMs);

  beforeEach(() => {
    jest.useFakeTimers();
    sent.length = 0;
  });
  afterEach(() => jest.useRealTimers());

  it("report that the member is ready once all checks succeed, and then that it works", async () => {
    let fault: string | undefined = "no leader is known";
    const check = synchronousCheck("caught_up", () => fault);
    void notices(1000).readyAfter([synchronousCheck("serving", () => undefined), check]);
    await jest.advanceTimersByTimeAsync(5000);
    expect(sent).toEqual([]);
    fault = undefined;
    await jest.advanceTimersByTimeAsync(1100);
    expect(sent).toEqual(["READY=1", "WATCHDOG=1", "WATCHDOG=1", "WATCHDOG=1"]);
  });

  it("tell the watchdog nothing while a check of /livez fails", async () => {
    let fault: string | undefined = "stuck";
    void notices(1000).readyAfter([], [synchronousCheck("threads", () => fault)]);
    await jest.advanceTimersByTimeAsync(5000);
    expect(sent).toEqual(["READY=1"]);
    fault = undefined;
    await jest.advanceTimersByTimeAsync(500);
    expect(sent).toEqual(["READY=1", "WATCHDOG=1"]);
  });

  it("don't report a member that stops before it is ready", async () => {
    const stopping = notices(0);
    void stopping.readyAfter([synchronousCheck("serving", () => "not yet")]);
    stopping.stopping();
    await jest.advanceTimersByTimeAsync(5000);
    expect(sent).toEqual(["STOPPING=1"]);
  });

  it("take the variables away, and need a watchdog only for this process", async () => {
    const env = { NOTIFY_SOCKET: "", WATCHDOG_USEC: "1000", WATCHDOG_PID: "1", PATH: "/bin" };
    const taken = await ServiceManagerNotifier.fromEnvironment(env, { logger: { warn: () => undefined } });
    expect(env).toEqual({ PATH: "/bin" });
    void taken.readyAfter([]);
    await jest.advanceTimersByTimeAsync(0);
    expect(jest.getTimerCount()).toBe(0);
  });
});
