# grid_plugin_host(<executable>)
#
# For a program that calls grid::LoadPlugins: puts all of libgrid.a into it, and exports its symbols, so that
# plugins find whatever they use.
function(grid_plugin_host target)
  set_target_properties(
    ${target}
    PROPERTIES ENABLE_EXPORTS ON
               LINK_LIBRARY_OVERRIDE_grid WHOLE_ARCHIVE
               LINK_LIBRARY_OVERRIDE_grid::grid WHOLE_ARCHIVE
  )
endfunction()
