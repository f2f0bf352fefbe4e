import { join } from "node:path";
import { changesCommand } from "./changes-command";

describe("quorate changes", () => {
  it("refuses a --from that doesn't exist, and doesn't show the history in its place", async () => {
    const missing = join(__dirname, "mistyped.db");
    const words = ["--from", missing, "--data-dir", missing];
    await expect(changesCommand().parseAsync(words, { from: "user" })).rejects.toThrow(
      `Cannot find ${missing}.`,
    );
  });
});
