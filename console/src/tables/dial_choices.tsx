import { useOverview } from "../api/live.ts";
import { DIALS, type DialName } from "./dials.ts";

export type Wish = Partial<Record<DialName, string>>;

interface Properties {
  /** The setting of each dial that holds unless the wish has another one. */
  current: Record<DialName, string>;
  wish: Wish;
  /** The dials that a dry run has returned. The node also changes dials that the wish leaves open. */
  previewed: Record<DialName, string> | null;
  change: (wish: Wish) => void;
}

/** A choice for each dial. */
export function DialChoices({ current, wish, previewed, change }: Properties) {
  const regions = useOverview().regions.map((region) => region.name);
  return (
    <div class="choices">
      {DIALS.map(({ name, question, settings, words }) => {
        const chosen = previewed?.[name] ?? wish[name] ?? current[name];
        const offered = [...new Set([current[name], ...settings(regions, current[name]), chosen])].filter(
          (setting) => setting !== "",
        );
        const choose = (setting: string) => {
          const { [name]: _, ...others } = wish;
          change(name in wish && setting === current[name] ? others : { ...others, [name]: setting });
        };
        return (
          <label key={name} class={chosen === current[name] ? undefined : "changed"}>
            <span>{question}</span>
            <select name={name} value={chosen} onChange={(event) => choose(event.currentTarget.value)}>
              {offered.map((setting) => (
                <option key={setting} value={setting}>
                  {words(setting)}
                </option>
              ))}
            </select>
            <code>
              {name} = {chosen}
            </code>
          </label>
        );
      })}
    </div>
  );
}
