import type { VNode } from "preact";
import { IfReadable } from "../parts/access";
import { Field, submitHandler } from "../parts/controls";
import { KeyDetails } from "../parts/key-details";
import { KeyTree } from "../parts/key-tree";
import { Card } from "../parts/layout";
import { goTo, useRoute } from "../router";
import { keyRange, prefixRange } from "../values/key-ranges";
import { linkTo, routeToKey } from "../values/view-route";

export function KeysView({ isEditing }: { readonly isEditing: boolean }): VNode {
  const route = useRoute();
  const { prefix = "", key } = route;
  const onSearch = submitHandler((field) =>
    goTo(field("as") === "key" ? routeToKey(route, field("name")) : { view: "keys", prefix: field("name") }),
  );
  return (
    <div class="browser">
      <Card title="Keys">
        <form onSubmit={onSearch}>
          <Field label="Prefix or key" name="name" value={prefix} />
          <button name="as" value="prefix">
            List prefix
          </button>
          <button name="as" value="key">
            Open key
          </button>
        </form>
        <div class="long list">
          <IfReadable range={prefixRange(prefix)}>
            <KeyTree key={prefix} prefix={prefix} />
          </IfReadable>
        </div>
      </Card>
      {key === undefined ? (
        <p class="quiet">
          Choose a key to see its value and history. Is a key gone? Enter its name and open it, or{" "}
          <a href={linkTo({ view: "watch", prefix })}>look for deletions</a>.
        </p>
      ) : (
        <IfReadable range={keyRange(key)}>
          <KeyDetails key={key} name={key} isEditing={isEditing} />
        </IfReadable>
      )}
    </div>
  );
}
