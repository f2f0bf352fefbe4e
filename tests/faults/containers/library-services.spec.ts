import { QuorateContainer, type StartedQuorateContainer } from "@quorate/testcontainers";

import { checkTestServices } from "../../harness/test-services-checks";
import { checkSetUp, skippedBecause } from "./docker-access";
import { runLabels } from "./docker-objects";
import { QUORATE_IMAGE } from "./images";

jest.setTimeout(180_000);

(skippedBecause() === undefined ? describe : describe.skip)(
  "the separate services of QuorateContainer",
  () => {
    let store: StartedQuorateContainer;

    beforeAll(async () => {
      checkSetUp();
      store = await new QuorateContainer(QUORATE_IMAGE)
        .withLabels(runLabels())
        .withMembers(3)
        .withSeparateServices({ backupAgent: true })
        .start();
    });
    afterAll(() => store?.stop());

    checkTestServices(() => store);

    it("have a container each", async () => {
      const { output } = await store
        .getMemberContainer("n2", "broker")!
        .exec(["/bin/sh", "-c", 'read -r name < /proc/1/comm; echo "$name"']);
      expect(output.trim()).toBe("nats-server");
    });
  },
);
