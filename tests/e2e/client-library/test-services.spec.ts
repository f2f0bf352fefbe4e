import { startTestServices, type TestServices } from "@quorate/testcontainers/local";

import { checkTestServices } from "../../harness/test-services-checks";

jest.setTimeout(120_000);

describe("the separate services of startTestServices", () => {
  let store: TestServices;

  beforeAll(async () => {
    store = await startTestServices({ members: 3, backupAgent: true });
  });
  afterAll(() => store?.stop());

  checkTestServices(() => store);
});

it("startTestServices names the service that refuses its options", async () => {
  await expect(startTestServices({ environment: { QUORATE_STREAMS_MAX: "many" } })).rejects.toThrow(
    /watch-fanout of n1 has ended.*QUORATE_STREAMS_MAX/s,
  );
});
