import { decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { quorate } from "@quorate/protocol";
import type { ApiMethod } from "../../call/api-method";
import type { QuotaGuard } from "../../middleware/limits/quota-guard";
import { QuotaSampler } from "./quota-sampler";

const { QuotaListRequest, QuotaListResponse } = quorate.api.v1;

describe("QuotaSampler", () => {
  it("keeps the 100 fullest of 10,000 quotas, and reads about one page a second", () => {
    const clock = new VirtualTime();
    let pages = 0;
    const list: ApiMethod = (request, _context, done) => {
      pages += 1;
      const { from } = QuotaListRequest.decode(request);
      const first = from.length === 0 ? 0 : Number(decodeUtf8(from));
      const quotas = Array.from({ length: 1000 }, (_, at) => ({
        prefix: utf8(`${first + at}/`),
        limits: { keys: 10_000 },
        use: { keys: first + at },
      }));
      const next = utf8(first < 9000 ? `${first + 1000}` : "");
      return void done({ kind: "ok", bytes: QuotaListResponse.encode({ quotas, next }).finish() });
    };
    const sampler = new QuotaSampler(
      list,
      { changeCount: 0, watchers: { isActive: false } } as unknown as QuotaGuard,
      clock,
    );
    sampler.start();
    clock.advance(20_000);
    expect([sampler.mostUtilized.length, pages, [...sampler.peakUtilization]]).toEqual([
      100,
      20,
      [["keys", 0.9999]],
    ]);
    expect(sampler.mostUtilized[0]).toEqual({
      kind: "prefix",
      name: "9999/",
      resource: "keys",
      limit: 10_000,
      used: 9999,
    });
  });
});
