import { SecretReader } from "./prompt";

describe("SecretReader", () => {
  it("takes keys until Enter, and shows none of them", async () => {
    const shown: string[] = [];
    const reader = new SecretReader({ write: (text) => shown.push(text), interrupt: () => undefined });
    const first = reader.promptSecret("Password: ");
    reader.onInput("wrong\x15secre");
    reader.onInput("x\x7ft\rnext");
    expect(await first).toBe("secret");
    const second = reader.promptSecret("Again: ");
    reader.onInput("\r");
    expect(await second).toBe("next");
    expect(shown.join("")).toBe("Password: \nAgain: \n");
  });

  it("passes on Ctrl-C", () => {
    let interruptions = 0;
    const reader = new SecretReader({ write: () => undefined, interrupt: () => (interruptions += 1) });
    void reader.promptSecret("Password: ");
    reader.onInput("se\x03");
    expect(interruptions).toBe(1);
  });
});
