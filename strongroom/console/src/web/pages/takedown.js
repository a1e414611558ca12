// Takedown lists, for operators: the dry run, an approval, and the receipt.

import { confirm } from '../actions.js'
import { again, ask, call } from '../calls.js'
import { h } from '../dom.js'
import { quoted } from '../format.js'
import { attempt, button, dropZone, field, form, outcome, save } from '../forms.js'
import { receipt } from '../receipt.js'
import { resolution } from '../resolution.js'
import { command, heading, problem, section, table } from '../ui.js'

const order = { within: '', reason: '', after: '1d', with_related: false }
const [review, record, fetched, verified] = [{}, {}, {}, {}]
const REQUEST = ['Request', 'Reason', 'Operator', 'Waiting time', 'Ends in', 'Deletes']

const chosen = ({ list, within, reason, after, with_related }) => ({ list, within, reason, after, with_related })
const output = (text) => text && h('pre', { class: 'text' }, h('code', {}, text))

/** One dry run is shown at a time, so that no approval stands beside another one's names. */
async function rehearse(values, asked) {
  for (const it of [order, review]) Object.assign(it, { found: undefined, said: undefined })
  Object.assign(values, { found: await call('operator', { rehearse: asked }), asked })
}

function rehearsed(values, run, refresh, add) {
  const { found, asked } = values
  if (!found) return output(values.said)
  const approve = () =>
    confirm({
      title: 'Approve this destruction?',
      effects: [
        found.terms,
        ...found.remarks.slice(0, found.rows.length ? 1 : 0),
        ['warn', 'All else that was deleted in the cluster is destroyed too, and earlier backups no longer open.'],
      ],
      run,
      act: async () => {
        const said = await call('operator', { approve: { order: asked, fingerprint: found.fingerprint } })
        Object.assign(values, { said, found: undefined })
        refresh()
      },
      confirm: 'Approve it',
      done: 'Your approval is recorded.',
    })
  return [
    output(found.plans),
    resolution(found, add),
    output(found.terms),
    found.refusal
      ? h('p', { class: 'failed' }, `It cannot be approved: ${found.refusal}.`)
      : h('p', {}, button('Approve…', approve, { class: 'primary' })),
  ]
}

function requests(waiting, refresh) {
  const look = (number) => attempt(review, () => rehearse(review, { request: +number }))
  const columns = [
    ...REQUEST.map((title, at) => ({ title, value: (it) => it[at] })),
    { title: 'Names', value: () => '', show: ([number]) => button(`Look at request ${number}`, () => look(number)) },
  ]
  return (
    (waiting.value?.length > 0 || waiting.error || review.said) &&
    section(
      'Requests that wait for a second operator',
      problem(waiting, 'The requests are not known'),
      table('requests', { columns, rows: waiting.value ?? [], what: 'requests' }),
      outcome(review),
      rehearsed(review, `destroy approve ${review.asked?.request}`, refresh),
    )
  )
}

function list(refresh) {
  const asked = chosen(order)
  const { within, reason, after, with_related } = asked
  const run = `destroy begin --reason ${quoted(reason)} --after ${quoted(after)} --erase-list ${quoted(order.name ?? 'FILE')}${within && ` --in ${quoted(within)}`}${with_related ? ' --with-related' : ''}`
  const dryRun = async () => {
    if (order.list === undefined) throw new Error('Choose a list first.')
    await rehearse(order, { list: chosen(order) })
  }
  const add = () => attempt(Object.assign(order, { with_related: true }), dryRun)
  const isRehearsed = Object.keys(asked).every((it) => order.asked?.list[it] === asked[it])
  return section(
    'Erase a list',
    dropZone(order, 'Takedown list', (list) => Object.assign(order, { list, with_related: false, found: undefined })),
    form(
      order,
      'Dry run',
      dryRun,
      field(order, 'reason', 'Reason', { required: true }),
      field(order, 'after', 'Waiting time', { required: true }),
      field(order, 'within', 'Bucket, if the list names none'),
    ),
    command(`strongroom ${run} --dry-run`),
    isRehearsed && rehearsed(order, run, refresh, add),
  )
}

const cancel = (number, refresh) =>
  button(`Cancel destruction ${number}…`, () =>
    confirm({
      title: `Cancel destruction ${number}?`,
      effects: [
        'It deletes nothing more, and destroys no keys. What it has deleted already stays deleted.',
        'To begin it again takes two operators, and a new waiting time.',
      ],
      run: `destroy cancel ${number}`,
      act: async () => {
        await call('operator', { cancel: { number } })
        for (const it of [order, review]) it.said = undefined
        refresh()
      },
      confirm: 'Stop the destruction',
      done: `Destruction ${number} is cancelled.`,
    }),
  )

export function takedown() {
  const all = ask('operator', { destructions: {} }, 5)
  const waiting = ask('operator', { requests: {} }, 5)
  const refresh = () => [all, waiting].forEach(again)
  const locate = async () => {
    record.text = undefined
    record.text = await call('operator', { where: { object: record.object } })
  }
  const download = async () => save('receipt.json', await call('operator', { receipt: { number: +fetched.number } }))
  return [
    h('p', { class: 'label' }, 'Names of every label may appear here'),
    heading('Take down', 'One operator asks for a destruction, and a second one approves that request.'),
    requests(waiting, refresh),
    list(refresh),
    section(
      'Copies and other sites',
      form(record, 'Find', locate, field(record, 'object', 'Record', { required: true, placeholder: 'BUCKET/KEY' })),
      command(`strongroom dataset where ${quoted(record.object || 'BUCKET/KEY')}`),
      output(record.text),
    ),
    section(
      'Destructions',
      h('div', {}, problem(all, 'The destructions are not known'), output(all.value?.text)),
      h(
        'div',
        { class: 'buttons' },
        all.value?.cancellable.map((number) => cancel(number, refresh)),
      ),
      form(
        fetched,
        'Save its receipt',
        download,
        field(fetched, 'number', 'Number', { required: true, pattern: '\\d+' }),
      ),
      command(`strongroom destroy receipt ${quoted(fetched.number || 'NUMBER')}`),
    ),
    receipt(verified),
  ]
}
