project('blob_store', 'cpp')
executable('example_blob_store', 'blob_store.cc',
  cpp_args: ['-std=c++23'],
  dependencies: [dependency('grid-admin'), dependency('grid-http')])
