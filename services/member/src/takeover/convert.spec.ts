import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Logger } from "@quorate/telemetry";
import { Conversion } from "./convert";
import { readEtcdDirectory } from "./left-by-etcd";
import { openCopy } from "./open-copy";

describe("a conversion after a start that was killed", () => {
  let root: string;
  beforeEach(() => void (root = mkdtempSync(join(tmpdir(), "quorate-convert-"))));
  afterEach(() => rmSync(root, { recursive: true }));

  function directoryOfEtcd(name: string) {
    const directory = join(root, name);
    cpSync(join(__dirname, "testdata", "ran"), join(directory, "member"), { recursive: true });
    const [dataDir, nodeDir] = [join(directory, "quorate"), join(directory, "quorate", "member")];
    mkdirSync(nodeDir, { recursive: true });
    return { directory: readEtcdDirectory({ directory }), dataDir, nodeDir, electionTimeoutMs: 1000 };
  }
  type Options = ReturnType<typeof directoryOfEtcd>;

  async function convert(options: Options) {
    const said: string[] = [];
    const say = (text: string): void => void said.push(text);
    await using conversion = new Conversion(options, {
      logger: { info: say, warn: say } as unknown as Logger,
    });
    const { hash, position } = await conversion.finishAsSource();
    return { said: said.join(), state: { hash, position } };
  }

  async function copyOneStep({ nodeDir, directory }: Options): Promise<void> {
    const pace = (): Promise<void> => Promise.reject(new Error("killed"));
    await using open = await openCopy({
      directory: nodeDir,
      databasePath: directory.databasePath,
      expected: undefined,
      afterStep: pace,
    });
    await expect(open.copy.catchUp(() => Promise.resolve(directory.log))).rejects.toThrow("killed");
  }

  async function corrupt(options: Options): Promise<void> {
    await copyOneStep(options);
    writeFileSync(join(options.nodeDir, "state", "CURRENT"), "MANIFEST-999999\n");
  }

  it.each<[string, (options: Options) => Promise<unknown>, RegExp]>([
    [
      "goes on with a half-made copy",
      copyOneStep,
      /^going on from the data that an earlier start has converted$/,
    ],
    ["begins anew if the log was applied already", convert, /^converting all data/],
    ["begins anew if the copy is damaged", corrupt, /are not used.*converting all data/s],
  ])("%s", async (_title, killedStart, said) => {
    const options = directoryOfEtcd("killed");
    await killedStart(options);
    const { state } = await convert(directoryOfEtcd("fresh"));
    expect(await convert(options)).toEqual({ state, said: expect.stringMatching(said) as string });
  });
});
