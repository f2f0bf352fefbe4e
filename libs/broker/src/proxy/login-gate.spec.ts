import { setImmediate as nextTurn } from "node:timers/promises";
import { VirtualTime } from "@quorate/base";
import { LoginGate, type Login } from "./login-gate";

function start() {
  const time = new VirtualTime();
  const gate = new LoginGate(time);
  const events: string[] = [];
  return {
    gate,
    enter: (name: string): Login => {
      const login = {
        begin: () => void events.push(`${name} begins`),
        onTimeout: () => void events.push(`${name} is too slow`),
      };
      gate.enter(login);
      return login;
    },
    reload: () => {
      const { promise, resolve, reject } = Promise.withResolvers<void>();
      const done = gate.betweenLogins(() => {
        events.push("reload");
        return promise;
      });
      return { done, finish: resolve, fail: reject };
    },
    /** Lets the time pass, and returns what has happened since the last call. */
    after: async (ms = 0): Promise<string[]> => {
      await nextTurn();
      time.advance(ms);
      await nextTurn();
      return events.splice(0);
    },
  };
}

describe("LoginGate", () => {
  it("reloads after the last login, and lets logins begin until then", async () => {
    const { gate, enter, reload, after } = start();
    const first = enter("first");
    reload();
    expect(await after(1999)).toEqual(["first begins"]);
    const second = enter("second");
    gate.leave(first);
    expect(await after()).toEqual(["second begins"]);
    gate.leave(second);
    expect(await after()).toEqual(["reload"]);
  });

  it("keeps new clients waiting during a reload, and forgets those that leave", async () => {
    const { gate, enter, reload, after } = start();
    const { finish } = reload();
    expect(await after()).toEqual(["reload"]);
    enter("patient");
    gate.leave(enter("gone"));
    expect(await after()).toEqual([]);
    finish();
    expect(await after()).toEqual(["patient begins"]);
  });

  it("reloads although logins never pause, and gives none of them up", async () => {
    const { gate, enter, reload, after } = start();
    const first = enter("first");
    const { finish } = reload();
    expect(await after(2000)).toEqual(["first begins"]);
    enter("second");
    expect(await after(999)).toEqual([]);
    gate.leave(first);
    expect(await after()).toEqual(["reload"]);
    finish();
    expect(await after()).toEqual(["second begins"]);
  });

  it("waits three seconds for a silent client, and only at one reload", async () => {
    const { enter, reload, after } = start();
    enter("silent");
    reload().finish();
    expect(await after(2000)).toEqual(["silent begins"]);
    expect(await after(1000)).toEqual(["silent is too slow", "reload"]);
    reload();
    expect(await after()).toEqual(["reload"]);
  });

  it("lets the waiting clients log in between two reloads, even if the first fails", async () => {
    const { gate, enter, reload, after } = start();
    const { done, fail } = reload();
    reload();
    expect(await after()).toEqual(["reload"]);
    const login = enter("client");
    fail(new Error("failed"));
    await expect(done).rejects.toThrow("failed");
    expect(await after()).toEqual(["client begins"]);
    gate.leave(login);
    expect(await after()).toEqual(["reload"]);
  });
});
