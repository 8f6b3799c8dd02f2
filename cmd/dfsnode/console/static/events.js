// The history of the cluster: what began, what ended, and what operators did.
import { remote } from './api.js'
import { empty, head, html, moment, std } from './ui.js'

export const eventList = remote('/console/events.json')

const looks = { began: 'warn', removed: 'warn', ended: 'good' }

export function events() {
  const list = [...(eventList.value ?? [])].reverse()
  return html`
    <section>
      ${head('Events', 'What has happened in the cluster, the newest first. "dfs events" also shows older ones.')}
      ${eventList.status()}
      ${eventList.value && !list.length && empty('past', 'Nothing has happened yet.')}
      ${list.length > 0 && html`
        <table class="cards">
          <thead><tr><th>Time</th><th>Event</th><th>What</th></tr></thead>
          <tbody>
            ${list.map((e) => html`
              <tr>
                <th scope="row">${moment(std(e.Time))}</th>
                <td data-label="Event"><span class="state ${looks[e.Kind] ?? ''}">${e.Kind}</span></td>
                <td data-label="What">${e.Text}</td>
              </tr>`)}
          </tbody>
        </table>`}
    </section>`
}
