import { whyAddressIsInvalid, objectAddress, splitObjectAddress } from "./addresses";

describe("the address of a witness", () => {
  it.each(["file:///mnt/share", "s3://bucket", "s3://bucket/a/b?endpoint=http://minio:9000&region=eu"])(
    "may be %s, and is found again in that of an object",
    (store) => {
      expect(whyAddressIsInvalid(store)).toBeUndefined();
      expect(splitObjectAddress(objectAddress(store, "name"))).toEqual({ store, name: "name" });
    },
  );

  it.each([
    ...[
      "",
      "/mnt/share",
      "file://share/x",
      "file:x",
      "s3:///prefix",
      "https://host",
      "file:///a#b",
      "file:///a\nb",
    ],
    ...["s3://key:secret@bucket", "s3://bucket?endpoint=http://key:secret@host", "s3://bucket?secret=1"],
    `file:///${"a".repeat(600)}`,
  ])("may not be %j", (address) => {
    expect(whyAddressIsInvalid(address)).toMatch(/a witness/);
  });
});
