project('counter', 'c')
if get_option('tests')
  sources = ['tests/test_counter.c', 'src/counter.c']
  program = executable('test_counter', sources, dependencies: dependency('threads'), build_by_default: false)
  test('parallel', program, args: 'parallel')
endif
