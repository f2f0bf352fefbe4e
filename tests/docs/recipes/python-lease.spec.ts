import { join } from "node:path";
import { run } from "../../harness/child-process";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { python } from "./recipe-pages";

/**
 * Holds a lease of 8 s over a connection that confirms two renewals, and then gets no more responses. Prints
 * when the lease counts as lost. The event loop runs in virtual time, and gives up after a minute.
 */
const PARTITIONED_HOLDER = `
import asyncio, types
from quorate import Quorate, TimeoutError

class Connection:
    answers = 3
    async def request(self, subject, data, timeout, headers):
        self.answers -= 1
        if self.answers >= 0:
            return types.SimpleNamespace(headers=None, data='{"ID": "1", "TTL": "8"}')
        await asyncio.sleep(timeout)
        raise TimeoutError

class VirtualTimeLoop(asyncio.SelectorEventLoop):
    now = 0
    def time(self):
        return self.now

def skip(seconds):
    loop.now += seconds
    return []

async def main():
    _, renewal = await Quorate(Connection()).lease(8)
    await asyncio.wait([renewal], timeout=60)
    print(round(loop.now))

loop = VirtualTimeLoop()
loop._selector.select = skip
loop.run_until_complete(main())
`;

it("a lease of the Python recipes is lost one TTL after its last confirmed renewal", async () => {
  await using directory = await temporaryDirectory("python-lease");
  const language = python(directory.path, "unused");
  if (language === undefined) return console.warn("Skipped: the recipes in Python need Python 3.9 or newer.");
  const program = `import sys; sys.path.insert(0, sys.argv[1])${PARTITIONED_HOLDER}`;
  const args = ["-c", program, join(directory.path, "python")];
  const finished = await run("python3", args, { timeoutMs: 30_000, environment: language.environment });
  // The renewals at 2 s and 4 s are confirmed.
  expect(finished).toMatchObject({ exitCode: 0, stdout: "12\n" });
}, 60_000);
