import { join } from "node:path";
import { runTranscript, listTranscripts } from "@quorate/testing";
import { InteractionEnvironment } from "../testing/interaction-environment";

// Scenarios in testdata/*.txt. `UPDATE_TRANSCRIPTS=1` rewrites the expected output.
describe("Raft transcripts", () => {
  it.each(listTranscripts(join(__dirname, "testdata")))("$name", ({ path }) => {
    const environment = new InteractionEnvironment();
    const { expected, actual } = runTranscript(path, (command) => environment.run(command));
    expect(actual).toBe(expected);
  });
});
