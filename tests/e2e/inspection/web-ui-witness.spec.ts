import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { HttpCaller } from "../../harness/http-caller";
import { MINIO, S3_CREDENTIALS, startObjectStorage } from "../../harness/object-storage";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { Tab } from "./browser";
import { describeWith, Scene } from "./scenario";

jest.setTimeout(180_000);

// The tests build on each other.
describeWith(
  ["chromium", MINIO.program],
  "the web UI of two members with a witness, backups in S3 and short-lived tokens",
  () => {
    const scene = new Scene();
    let tab: Tab;
    let witness: string;

    beforeAll(async () => {
      const directory = scene.owned.use(await temporaryDirectory("page-witness")).path;
      const keyFile = join(directory, "token.key");
      writeFileSync(keyFile, randomBytes(32).toString("hex"), { mode: 0o600 });
      witness = join(directory, "witness");
      mkdirSync(witness);
      await scene.start({
        members: 2,
        flags: ["--auth-token", `jwt,sign-method=HS256,priv-key=${keyFile},ttl=15s`, "--bcrypt-cost", "4"],
      });
      tab = scene.owned.use(await Tab.open());
      await tab.page.goto(`http://${scene.address()}/`);
    });
    afterAll(() => scene[Symbol.asyncDispose]());
    afterEach(() => expect(tab.errors).toEqual([]));

    it("shows the backups in S3", async () => {
      const storage = scene.owned.use(await startObjectStorage(MINIO));
      const revision = await scene.put("setting", "first");
      const agent = scene.launchAgentAt(
        `s3://backups/here?endpoint=${storage.endpoint}`,
        ["--unencrypted"],
        S3_CREDENTIALS,
      );
      await tab.go("Storage");
      await tab.sees(
        "Backups",
        new RegExp(`is \\d+ s old, and has revision ${revision}\\..* Backups go to s3://backups/here`),
      );
      await agent.kill();
    });

    it("counts the witness for the fault tolerance", async () => {
      const status = tab.page.getByRole("status");
      await tab.go("Cluster");
      await tab.sees(status, "2 of 2 voting members are up. One more failure stops the cluster.");
      expect(await scene.quorate("witness", "set", `file://${witness}`)).toMatchObject({ exitCode: 0 });
      await tab.sees(status, "2 of 2 voting members are up. The cluster survives 1 more failure.");
      await tab.sees("Witness", witness);
      await scene.cluster.kill("m2");
      await tab.sees(status, "1 of 2 voting members is up. One more failure stops the cluster.");
      await tab.isTitled(/^At risk · /);
      await tab.openKey("setting");
      await tab.sees("Value", /^(?!.*Can't).*first/);
    });

    it("keeps an open edit while its token expires", async () => {
      const http = new HttpCaller(scene.address());
      for (const [path, body] of [
        ["user/add", { name: "root", password: "secret" }],
        ["user/grant", { user: "root", role: "root" }],
        ["enable", {}],
      ] as const)
        expect((await http.post(`/v3/auth/${path}`, body)).status).toBe(200);
      await tab.logIn("root", "secret");
      await tab.page.getByLabel("Allow editing").check();
      await tab.press("Edit");
      await tab.page.getByLabel("New value").fill("typed before the expiry");
      await tab.sees("Log in to this cluster", "Your login has ended");
      expect(await tab.page.getByLabel("New value").isVisible()).toBe(false);
      await tab.logIn("root", "secret");
      await tab.press("Save");
      await tab.sees("History", 'first -> "typed before the expiry"');
    });
  },
);
